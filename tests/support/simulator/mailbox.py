"""The checks of a simulated watch over hours, and the mails that root gets from them."""

from pve_corosync.render.screen_blocks import format_verdict


def check_after(line, *waits):
    """Have the watch check after each of some waits, and again after a run."""
    for seconds in waits:
        line.world.nodes.sleep(seconds)
        if line.check().get("steps"):
            line.check()


def take_mail(line, is_on_move=False):
    """Return the only new mail. It must begin as status does, but for the sentence on a move."""
    ((_node, message),) = line.world.nodes.mails
    line.world.nodes.mails.clear()
    paragraph = message.get_content().split("\n\n")[1 if is_on_move else 0]
    assert paragraph.startswith("\n".join(format_verdict(line.world.ask_status()))), message.get_content()
    return message
