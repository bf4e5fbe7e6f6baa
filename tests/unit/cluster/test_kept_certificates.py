"""What the checks of a node leave of a certificate that is kept."""

from pve_corosync.cluster import certificates


def test_a_kept_certificate_leaves_the_problems_of_the_host_keys():
    answer = {
        "problems": ["certificate: it lacks the name", "no host key"],
        "host_key_problems": ["no host key"],
    }
    answer |= {"certificate": {"days_left": 9}, "foreign": True, "faults": ["it lacks the name"]}
    answer["to_update"] = answer["problems"]
    accepted = certificates.accept_kept(answer, keep=False)
    assert accepted["problems"] == accepted["to_update"] == ["no host key"]
    assert accepted["kept"] == {"reason": "foreign", "faults": ["it lacks the name"], "is_expired": False}
