# The CustomResourceDefinition of Sources. After a change, raise DefinitionSerial.
# It has no CEL rules: they could check neither the namespace nor a window, and would cost every peer memory.
# Source.Validate has those checks.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: sources.delivery.rookery.io
spec:
  group: delivery.rookery.io
  names: {kind: Source, listKind: SourceList, plural: sources, singular: source}
  scope: Namespaced
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    additionalPrinterColumns:
    - {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status'}
    - {name: Reason, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].reason'}
    - {name: Revision, type: string, jsonPath: .status.current.name}
    - {name: Next, type: string, jsonPath: .status.next.name, priority: 1}
    - {name: Message, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].message', priority: 1}
    - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
    schema:
      openAPIV3Schema:
        description: Files that the cluster follows. See `rookery sync --help`.
        type: object
        required: [spec]
        properties:
          spec:
            description: What to follow, and how. It has exactly one of git, oci, directory and bundle.
            type: object
            required: [serviceAccountName]
            properties:
              git:
                description: A Git repository. Without branch, tag or commit, its default branch is followed.
                type: object
                required: [url]
                properties:
                  url: {type: string, description: "An https, http or ssh URL, or USER@HOST:PATH. It has no password."}
                  branch: {type: string}
                  tag: {type: string}
                  commit: {type: string, description: A whole hash.}
              oci:
                description: An artifact in a registry.
                type: object
                required: [reference]
                properties:
                  reference: {type: string, description: "HOST/REPOSITORY:TAG or HOST/REPOSITORY@DIGEST."}
                  plainHTTP: {type: boolean, description: The registry has no TLS.}
              directory:
                description: A directory on one peer. Only for Sources in kube-system.
                type: object
                required: [peer, path]
                properties:
                  peer: {type: string}
                  path: {type: string}
              bundle:
                description: The newest bundle that was applied. `rookery bundle apply` writes it.
                type: object
                properties:
                  serial: {type: integer, format: int64, minimum: 0, description: It never goes down.}
                  digest: {type: string}
                  signer: {type: string}
              path: {type: string, description: The directory or file to render. The default is the top of the origin.}
              interval:
                description: How often the origin is asked and drift is corrected. The default is 1m.
                type: string
              secretName: {type: string, description: A Secret of this namespace with logins and age keys.}
              keys:
                description: Public keys. If there is one, a revision that none of them has signed is refused.
                type: array
                items: {type: string}
              serviceAccountName:
                description: The account of this namespace with whose rights objects are applied.
                type: string
              targetNamespace: {type: string, description: The namespace of objects that name none.}
              variables:
                description: The values of ${site.NAME}. They override variablesFrom.
                type: object
                additionalProperties: {type: string}
              variablesFrom:
                description: ConfigMaps and Secrets of this namespace whose keys are variables. Later ones override.
                type: array
                items:
                  type: object
                  properties:
                    configMap: {type: string}
                    secret: {type: string}
              window:
                description: When an update may begin, such as "Sat,Sun 02:00-05:00 Europe/Berlin".
                type: string
              hold: {type: string, description: "Why nothing may be changed now. No update begins, and drift stays."}
              timeout: {type: string, description: How long an update may take to become healthy. The default is 10m.}
              minReady: {type: string, description: How long an update has to stay healthy. The default is 30s.}
              prune:
                description: What is deleted when it has left the Source. The default, Safe, keeps what holds data.
                type: string
                enum: [Safe, All, Never]
              undo:
                description: What happens by itself when an update fails. The default is Auto.
                type: string
                enum: [Auto, Data, Version, Never]
          status:
            description: The revisions, the update under way, the failures and the inventory. Only Rookery writes it.
            type: object
            x-kubernetes-preserve-unknown-fields: true
