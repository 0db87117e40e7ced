# The AppArmor profile of containers that name none, where the OCI runtime has a profile of its own.
#
# It allows and denies what Podman's containers-default does (github.com/containers/common, Apache-2.0). But a process
# with no_new_privs cannot leave crun's profile, so crun stacks the container's on it, and the label becomes
# crun//&rookery-default. On Ubuntu 25.10, a process of `exec` gets rookery-default//&unconfined. So the processes of a
# container know each other by any label that has this profile in its stack.

# With the ABI of Linux 6.17, the rule `network` would not allow Unix sockets.
abi <abi/3.0>,

#include <tunables/global>

profile rookery-default flags=(attach_disconnected,mediate_deleted) {
  #include <abstractions/base>

  network,
  capability,
  file,
  umount,

  signal (receive) peer=unconfined,
  signal (receive) peer={/usr/bin/,/usr/sbin/,}{crun*,runc,podman},
  signal (send,receive) peer={,**//&}rookery-default{,//&**},
  ptrace (trace,read) peer={,**//&}rookery-default{,//&**},

  deny @{PROC}/* w,
  deny @{PROC}/{[^1-9],[^1-9][^0-9],[^1-9s][^0-9y][^0-9s],[^1-9][^0-9][^0-9][^0-9]*}/** w,
  deny @{PROC}/sys/[^k]** w,
  deny @{PROC}/sys/kernel/{?,??,[^s][^h][^m]**} w,
  deny @{PROC}/sysrq-trigger rwklx,
  deny @{PROC}/kcore rwklx,

  deny mount,

  deny /sys/[^f]*/** wklx,
  deny /sys/f[^s]*/** wklx,
  deny /sys/fs/[^c]*/** wklx,
  deny /sys/fs/c[^g]*/** wklx,
  deny /sys/fs/cg[^r]*/** wklx,
  deny /sys/firmware/** rwklx,
  deny /sys/kernel/security/** rwklx,
}
