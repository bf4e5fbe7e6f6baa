"""A node keeps a pillar whose links come from several sources."""

from pve_corosync.node import files, last_pillar


def test_links_numbered_by_yaml_and_by_json_are_kept(tmp_path, monkeypatch):
    monkeypatch.setattr(files, "path", lambda name: str(tmp_path / name.lstrip("/")))
    last_pillar.save({"links": {0: {"network": "vrack"}, "1": {"network": "public"}}}, "digest")
    assert last_pillar.load()["pillar"] == {"links": {"0": {"network": "vrack"}, "1": {"network": "public"}}}
