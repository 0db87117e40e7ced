# The status of a pod with the container c, and the verdict on it: whether it is healthy, and the reason of its obstacle.
# Package health and the console (console/src/model/pods.test.ts) both pass these cases.
ready:
  healthy: true
  status: {phase: Running, conditions: [{type: Ready, status: "True"}]}
succeeded:
  healthy: true
  status: {phase: Succeeded}
a Compose service that has done its work:
  healthy: true
  status:
    phase: Running
    conditions: [{type: state.rookery.io/c, reason: Exited}]
    containerStatuses: [{name: c, state: {terminated: {exitCode: 0, reason: Completed}}}]
a Compose service that has failed:
  reason: Exited
  status:
    phase: Running
    conditions: [{type: state.rookery.io/c, reason: Exited}]
    containerStatuses: [{name: c, state: {terminated: {exitCode: 3, reason: Error}}}]
unhealthy:
  reason: Unhealthy
  status:
    phase: Running
    conditions: [{type: state.rookery.io/c, reason: Unhealthy}]
    containerStatuses: [{name: c, state: {running: {}}}]
not ready:
  status: {phase: Running, containerStatuses: [{name: c, state: {running: {}}}]}
being set up after a reboot:
  status:
    containerStatuses: [{name: c, state: {waiting: {reason: ContainerCreating}}, lastState: {terminated: {exitCode: 137}}}]
without a machine:
  reason: Unschedulable
  status: {conditions: [{type: PodScheduled, status: "False", reason: Unschedulable}]}
without an image:
  reason: ImagePullBackOff
  status: {initContainerStatuses: [{name: i, state: {waiting: {reason: ImagePullBackOff}}}]}
without a device:
  reason: WaitingForDevice
  status: {containerStatuses: [{name: c, state: {waiting: {reason: WaitingForDevice}}}]}
without a Secret after crashes:
  reason: CreateContainerConfigError
  status:
    containerStatuses:
    - {name: c, restartCount: 5, state: {waiting: {reason: CreateContainerConfigError}}, lastState: {terminated: {exitCode: 1}}}
crashing, while another container waits for it:
  reason: CrashLoopBackOff
  status:
    containerStatuses:
    - {name: b, state: {waiting: {reason: ContainerCreating, message: waits for container c to start}}}
    - {name: c, state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {exitCode: 1}}}
stopped with its machine:
  reason: Interrupted
  status:
    containerStatuses:
    - {name: c, state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {exitCode: 137, reason: ContainerStatusUnknown}}}
fenced:
  reason: Fenced
  status: {phase: Running, reason: Fenced}
