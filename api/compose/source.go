package compose

// RelativeSource is an extension that load puts on a bind mount whose source was written as a relative path. Its value
// is that path, cleaned and relative to the project's directory, such as "data" or "../shared". The source itself is
// absolute by then.
const RelativeSource = "x-rookery-relative"

// SecretVariables is an extension that load puts on a project whose files use variables that look secret. Its value is a
// map[string]types.Mapping: those variables, by the key that uses them, such as "services.db.command".
const SecretVariables = "x-rookery-secret-variables"

// LinkTargets is an extension that load puts on a project whose own files containers can write. Its value is a []string:
// where the project's paths led when they were reviewed.
const LinkTargets = "x-rookery-link-targets"

// ThisMachine is an extension that `run --volume` puts on a bind mount. Its source is that of the machine where the
// command is typed, and has no [Home].
const ThisMachine = "x-rookery-this-machine"

// Annotations that keep what a Compose file says and a pod template has no field for.
const (
	// ImagesAnnotation of a pod has the IDs of its images, as CONTAINER=ID or VOLUME=ID with commas between them, so
	// that a new image under an old name is an update.
	ImagesAnnotation = "compose.rookery.io/images"
	// LabelsAnnotation has, as JSON and by service, the labels that cannot be annotations of their own: their names are
	// too long or have other characters, or another service of the pod gives them another value.
	LabelsAnnotation = "compose.rookery.io/labels"
	// ExposedAnnotation of a workload has the TCP ports that its services and their images name, as JSON by container.
	// It is not in the template, so it starts no new pods.
	ExposedAnnotation = "compose.rookery.io/exposed"
	// SharedAnnotation of a workload names the hostPath volumes whose files all peers have, with commas between them.
	SharedAnnotation = "compose.rookery.io/shared"
)

// SocketAccountPrefix begins the name of the ServiceAccount of a pod that mounts docker.sock.
const SocketAccountPrefix = "docker-socket."

// SocketVolume is the name of the pod volume that contains docker.sock.
const SocketVolume = "rookery-docker-socket"

// MissingEnvFiles is an extension of a loaded project, of type map[string]string. It has, by service, a required env_file
// that does not exist. Such a service was not named in the command, and must not be started.
const MissingEnvFiles = "x-rookery-missing-env-files"
