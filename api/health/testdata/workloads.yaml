# A workload, and what its controller says: why its pods are refused, and why it has given up.
# Package health and the console (console/src/model/pods.test.ts) both pass these cases.
progressing:
  object: {kind: Deployment, status: {conditions: [{type: Progressing, status: "True", message: on its way}]}}
timed out:
  failure: late
  object: {kind: Deployment, status: {conditions: [{type: Progressing, status: "False", message: late}]}}
changed since it timed out:
  object:
    kind: Deployment
    metadata: {generation: 2}
    status: {observedGeneration: 1, conditions: [{type: Progressing, status: "False", message: late}]}
over its quota:
  refused: quota
  object: {kind: Deployment, status: {conditions: [{type: ReplicaFailure, status: "True", message: quota}]}}
a ReplicaSet over its quota:
  refused: quota
  object: {kind: ReplicaSet, status: {conditions: [{type: ReplicaFailure, status: "True", message: quota}]}}
a failed Job:
  failure: too often
  object: {kind: Job, status: {conditions: [{type: Failed, status: "True", message: too often}]}}
a failed Job whose pods are still ending:
  failure: DeadlineExceeded
  object: {kind: Job, status: {conditions: [{type: FailureTarget, status: "True", reason: DeadlineExceeded}]}}
