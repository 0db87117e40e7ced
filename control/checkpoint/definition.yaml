apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: checkpoints.rookery.io
spec:
  group: rookery.io
  scope: Namespaced
  names: {kind: Checkpoint, listKind: CheckpointList, singular: checkpoint, plural: checkpoints}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    additionalPrinterColumns:
    - {name: Phase, type: string, jsonPath: .status.phase}
    - {name: Taken, type: date, jsonPath: .status.takenAt}
    - {name: Claims, type: string, jsonPath: .spec.claims}
    - {name: By, type: string, jsonPath: .spec.by}
    - {name: Uncovered, type: string, jsonPath: .status.uncovered, priority: 1}
    - {name: Message, type: string, jsonPath: .status.message, priority: 1}
    schema:
      openAPIV3Schema:
        type: object
        description: The replicated volumes of some workloads at one moment, just before an update.
        required: [spec]
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          spec:
            type: object
            properties:
              workloads:
                type: array
                description: The workloads of the update. A restore stops their pods.
                items:
                  type: object
                  required: [kind, name]
                  properties:
                    kind: {type: string, enum: [Deployment, StatefulSet, DaemonSet, Job, CronJob]}
                    name: {type: string, maxLength: 253, pattern: '^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$'}
                    revision: {type: string, maxLength: 320}
              claims:
                type: array
                description: Claims that are covered beside those that the workloads have when it is taken.
                items: {type: string, maxLength: 253, pattern: '^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$'}
              namespaces:
                type: array
                maxItems: 1000
                description: The namespaces whose Checkpoints of this name and this list are taken at the same moment.
                items: {type: string, maxLength: 63, pattern: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'}
              by: {type: string, maxLength: 400, pattern: '^[ -~]*$', description: Who makes the update.}
              armed: {type: boolean, description: True until the update is over.}
              required: {type: boolean, description: The new version does not start without the snapshots.}
              take: {type: boolean, description: Asks for the snapshots now.}
              keep:
                type: string
                description: How long it is kept whatever newer ones there are, such as 30d.
                pattern: '^[1-9][0-9]{0,3}[hdw]$'
              undo:
                type: object
                description: Asks for the workloads to go back, after the volumes if restore has the same id.
                required: [id]
                properties:
                  id: {type: string, minLength: 1, maxLength: 100}
                  reason: {type: string, maxLength: 4000}
                  workloads: {type: array, items: {type: string, maxLength: 2000}, description: 'Only these, as KIND/NAME.'}
                  failed:
                    type: object
                    description: The revision that has failed, by KIND/NAME. One that is applied later stays.
                    additionalProperties: {type: string, maxLength: 320}
              restore:
                type: object
                description: Asks for the volumes to go back.
                required: [id]
                properties:
                  id: {type: string, minLength: 1, maxLength: 100}
                  namespaces:
                    type: array
                    items: {type: string, maxLength: 63, pattern: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'}
                  claims:
                    type: array
                    description: Only these, and those that are used together with them.
                    items: {type: string, maxLength: 253}
                  unattended:
                    type: string
                    enum: [Unserved, Failed]
                    description: Only the claims that this policy restores without a person's command.
                  dataOnly: {type: boolean, description: 'No version goes back, so release may be set from the start.'}
                  release: {type: boolean, description: Lets pods start again once the volumes are back.}
          status:
            type: object
            x-kubernetes-validations:
            - rule: "!has(self.phase) || !(self.phase in ['Restoring', 'Held', 'Released']) || has(self.restore)"
              message: a Checkpoint that is restored has status.restore
            properties:
              phase: {type: string, enum: [Armed, Taking, Taken, Skipped, Restoring, Held, Released]}
              since: {type: string, format: date-time}
              message: {type: string}
              takenAt: {type: string, format: date-time}
              capture: {type: string}
              volumes:
                type: array
                items:
                  type: object
                  required: [claim, name]
                  properties:
                    claim: {type: string}
                    name: {type: string}
                    snapshot: {type: string}
                    id: {type: string}
                    epoch: {type: integer}
              uncovered:
                type: array
                description: Claims whose volumes are not replicated. A restore leaves them as they are.
                items: {type: string}
              deleted:
                type: array
                description: Claims that were deleted before the snapshots. They get their kept data when created again.
                items: {type: string}
              restore:
                type: object
                required: [id, at]
                properties:
                  id: {type: string}
                  at: {type: string, format: date-time}
                  refused: {type: string}
                  gone: {type: boolean}
                  part:
                    type: object
                    properties:
                      claims: {type: array, items: {type: string}}
                      workloads: {type: array, items: {type: string}}
                  kept: {type: array, items: {type: string}}
              outcome: {type: object, x-kubernetes-preserve-unknown-fields: true}
