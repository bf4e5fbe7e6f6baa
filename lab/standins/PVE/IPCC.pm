# Stand-in for Proxmox VE's PVE::IPCC: one request to the pmxcfs stand-in (pmxcfs_lib/ipc.py).
package PVE::IPCC;

use strict;
use warnings;
use Socket;

my $RESTART_FLAG = "/run/pve-cluster/cfs-restart-flag";
my $GRACE_S = 10;

# A pmxcfs that has just ended is waited for, but only by the first caller (IPCC.xs).
sub connect_to_pmxcfs {
    my $end = time + (-e $RESTART_FLAG ? $GRACE_S : 0);
    while (1) {
        socket(my $socket, AF_UNIX, SOCK_SEQPACKET, 0) or return;
        return $socket if connect($socket, pack_sockaddr_un("\0pve2-standin"));
        my $error = $! + 0;
        if (time >= $end) {
            unlink $RESTART_FLAG;
            close $socket;
            $! = $error;
            return;
        }
        select(undef, undef, undef, 0.1);
    }
}

# Returns undef, with the error in $!, or 0 there if the request has succeeded without an answer.
sub ipcc_send_rec {
    my ($id, $data) = @_;
    my $socket = connect_to_pmxcfs() or return undef;
    my $error = 107;    # ENOTCONN
    # The request follows the greeting, so a frozen pmxcfs never gets that of a caller who has given up.
    if (sysread($socket, my $greeting, 1) and syswrite($socket, pack("N", $id) . ($data // ""))) {
        my $answer;
        $error = unpack("N", $answer) if sysread($socket, $answer, 4);
    }
    close $socket;
    $! = $error;
    return undef;
}

1;
