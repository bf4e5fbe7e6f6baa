"""Messages about setting up a master, and about removing that."""

TEXT = """
# progress, and the lines of a preview
setup/survey | check the master and the nodes
setup/waiting | still working: {step}
setup/verify | check what the nodes get from the top files
setup/status | check the state of cluster {cluster}
setup/serve | serve version {version} from {path}
setup/write | write {path}
setup/delete | delete {path}
setup/restart | restart salt-master
setup/reconnect | wait for {minions:and} to reconnect
setup/no-reconnect | no node has reconnected
setup/rollback | that failed; restore the previous files
setup/sync | send the code to {minions:and}
setup/unsync | remove the code from {minions:and}
setup/unwatch | stop the watch and the metrics on the nodes
setup/lift-timers | remove the strict ping settings of leave_lossy_links
setup/open-firewall | remove this project's firewall rules from the nodes
setup/top-of-pillar_roots | the top file of your pillar
setup/top-of-file_roots | the top file of your states

# results and next steps
setup-result/done | corosync_master.{name} has finished.
setup-result/already | corosync_master.{name} had nothing to change.
setup-result/test | corosync_master.{name} would:
setup-result/refused | corosync_master.{name} was refused, and changed nothing.
setup-result/failed | corosync_master.{name} did not finish. Correct the error, and run it again. It had got this far:
setup/again | after the edit: {command}
setup/apply | read the pillar, then apply it: {command}
setup/probe | then rehearse the failover: {salt-run:corosync.probe cluster={cluster}}
setup/apply-later | after that, read the pillar and apply it: {command}
setup/probe-later | after the repair, follow status, and then rehearse the failover: {salt-run:corosync.probe cluster={cluster}}
setup/check | check the cluster: {salt-run:corosync.status cluster={cluster}}
setup/uninstall | remove the package: salt-pip uninstall saltext.pve-corosync
setup/by-hand | Setup has written no files on this master. For an installation by hand, see upgrade.md in the manual.

# the master
setup-config | Salt cannot read the configuration in {path}
    -> correct the file that Salt names above
setup-config/encoding | the configuration in {path} has a file that is not in UTF-8
    -> save it as UTF-8
setup-config/backend | the master's {key} lacks `roots`, so it serves no folder
    -> add `roots` to it, and run setup again. It then adds these settings:
setup-config/base | the master's {key} has no list of folders under `base`, or under the nodes' environment
    -> add these settings after your own entries, and run setup again:
setup-config/reactor | the master's {key} is not a list, so setup cannot add to it
    -> add these settings after your own entries, and run setup again:
setup-config/unread | with its {key}, the master would not read {path}
    -> add these settings after your own entries, and run setup again:
setup-config/include | a file under `include` in {path} sets {key}, and would replace setup's entries
    -> add these settings after your own entries, and run setup again:
setup-config/later | {path} sets {key}, and would replace setup's entries
    -> add these settings after your own entries, and run setup again:
setup-outdated | file_roots or reactor were edited after setup, and {path} may hide the edit
    -> run setup again, with your nodes' pattern: salt-call --local corosync_master.setup 'pve*'
setup-outdated/deleted | {path} is gone, so the master serves neither this project's states nor its reactors, and the next highstate removes the nodes' code
    -> run setup again, with your nodes' pattern: salt-call --local corosync_master.setup 'pve*'. If a formula manages master.d, see master.md in the manual
setup-managed | salt-formula manages this master, and by default its next run deletes {path}
    -> set salt:clean_config_d_dir to false in the master's pillar, or give the formula that file's settings; see master.md in the manual
setup-conflict | {place} has {files:and}, and so has this project: one would hide the other
    -> rename yours, or install by hand; see master.md in the manual
setup-conflict/installed | {place} already serves another copy of this project
    -> remove that copy from the master's configuration, and run setup again. Or keep it, and upgrade by hand
setup-hidden | {files:and} in {place} {files:is|are} used in place of this project's
    -> unless that is intended, rename yours
setup-failed | {error}
    -> type the command on the master as root, while salt-master runs: systemctl status salt-master
setup-failed/no-master | salt-master does not run on this machine
    -> type the command on the Salt master. If this is the master: systemctl start salt-master
setup-failed/busy | another setup or removal is running on this master
    -> wait until that has finished
setup-failed/restored | the master did not work with the change, and runs with its previous files again: {error}
    -> journalctl -u salt-master
setup-failed/down | the master is DOWN, and the rollback did not bring it back: {error}
    -> journalctl -u salt-master; until it runs, no watch protects a cluster
run-under-way/setup | a run is working on cluster {cluster}, and a restart of the master could end it
    -> wait until that has finished: salt-run corosync.journal

# the nodes and their pillar
setup-target | no minion that matches {target!r} answers
    -> check the pattern and the keys: salt-key -L
setup-target/missing | the command needs a pattern that matches the minions of your cluster's nodes
    -> list the minions with salt-key -L; then, for example: salt-call --local {function} 'pve*'
setup-target/others | {target!r} also matches {minions:and}, which {minions:has|have} no Corosync
    -> name only the nodes, such as '{target} and not {minions[0]}'
setup-target/unlisted | {minions:and} {minions:is|are} not in the newest corosync.conf of {cluster}, and no node with quorum confirms that file
    -> if {minions:it is|they are} no longer in the cluster, repeat the command with the pattern '{pattern}'. Otherwise correct that file first
setup-no-member | {minions:and} {minions:matches|match} {target!r}, but {minions:is not a member|are not members} of the cluster, and {minions:is|are} left out
    -> keep Corosync stopped on a removed node or a clone. To add a new node, see nodes.md in the manual
setup-skipped | {minions:and} did not answer, and {minions:is|are} skipped
    -> if that is a cluster node, repeat the command when it is back
setup-unchecked | the state of cluster {cluster} is not known: {error}
    -> check it before the highstate: {salt-run:corosync.status cluster={cluster}}
setup-node | {minion}: {function} failed: {error}
    -> salt {minion} test.ping; then repeat the command
setup-node/code | {minions:and} did not get this release's code
    -> check extmod_whitelist and extmod_blacklist, and see what arrives: {sync:{minions}}
setup-node/pillar | the pillar of {minions:and} does not compile
    -> salt {minions[0]} pillar.items
setup-node/environment | {minions:and} {minions:has|have} the pillarenv {environments}, which the master lacks
    -> add it to pillar_roots, or correct the setting on the nodes
setup-node/environments | {minions:and} are one cluster, but have the pillar environments {environments:and}
    -> give them the same pillarenv
setup-node/namesake | another cluster named {cluster}, or a pillar of that name, does not include {minions:and}
    -> a master needs a different name for each cluster. If it is their pillar, correct `minion` under its nodes
setup-node/merged | the pillar of {minions:and} also has the nodes of cluster {cluster}
    -> in the pillar's top file, let each cluster's pattern match only its own nodes
setup-node/unassigned | the new top file does not give {minions:and} the pillar of {minions:its|their} cluster
    -> another top file or an ext_pillar may replace it: salt {minions[0]} pillar.items
setup-node/stateless | the new top file does not give {minions:and} this project's states
    -> another top file may replace it: salt {minions[0]} state.show_top
setup-edit | setup does not edit {path}
    -> merge these lines into it; no key may appear twice:
setup-edit/foreign | {minions:and} would get the pillar of cluster {others:and}, and setup does not edit {path}
    -> before any highstate, append `{exclusion}` there to the pattern for {others:and}. Then merge these lines:
setup-edit/some | {minions:and} {minions:lacks|lack} the pillar `corosync` of {minions:its|their} cluster, which the other nodes have
    -> add {minions:it|them} to the pillar's top file
setup-edit/pillar | your pillar is not in a folder of `{environment}`, so setup does not write to it
    -> save these lines there as {path}:
setup-edit/protect | setup does not edit the existing pillar of {cluster}
    -> for the protection, merge these lines below `corosync:`. Links of `degraded` replace all its links, and no key may appear twice:

# the removal
setup-in-use | your top file assigns {states:and}, so every highstate would fail after the removal
    -> delete {states:this line|these lines} there, but leave the pillar as it is; then repeat the command
setup-in-use/absent | {nodes:and} of cluster {cluster} did not answer, and would keep watch and firewall rules
    -> repeat the command when all nodes answer, with a pattern that matches them all
setup-in-use/quorum | {nodes:and} of cluster {cluster} {nodes:has|have} no quorum
    -> first do what status says: {salt-run:corosync.status}
setup-in-use/failover | cluster {cluster} is failed over to layout {layout}
    -> first fail back; status says when you can: {salt-run:corosync.status}
setup-in-use/edit | cluster {cluster} differs from its pillar, and removing the strict ping settings would apply that edit too
    -> first apply the edit, or undo it; status shows it: {salt-run:corosync.status}
setup-in-use/down | link {link} of cluster {cluster} is down or lossy; without the strict ping settings of leave_lossy_links, writes could stall
    -> first do what status says: {salt-run:corosync.status}
setup-in-use/timers | {minion} has the strict ping settings of leave_lossy_links, and removing them needs its pillar
    -> put `corosync` back into the pillar's top file, then: salt {minion} saltutil.refresh_pillar
setup-in-use/others | this master also manages {clusters:and}
    -> name the nodes of all clusters
setup-link-stays | link {link} stays on {network}, without this project's firewall rules
    -> in your own firewall, allow its UDP port (by default 5405 + {link}) between the nodes, and for nobody else
setup-link-stays/public | link {link} stays on the PUBLIC network {network}, and only this project's firewall rules protect it on {minions:and}
    -> close its UDP port in your own firewall; or delete the link from the pillar's layout, then: {salt-run:corosync.apply cluster={cluster}}
setup-link-stays/public-first | link 0 stays on the PUBLIC network {network}, and only this project's firewall rules protect it on {minions:and}
    -> close its UDP port in your own firewall; or give the link a private network in the pillar's layout, then: {salt-run:corosync.apply cluster={cluster}}
setup-kept | the pillar is kept, because setup does not edit your {path}
    -> first delete the pillar's entry in that file, and only then the pillar's own file
setup-kept/edited | {path} stays, because you have edited it
    -> delete it when no top file names it
setup-kept/settings | your own {keys:and} in the master's configuration {keys:names|name} this project's files, which the removal deletes
    -> delete these entries, and restart salt-master
"""  # noqa: E501
