package spec

import (
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/runtime"
)

// ignoreFSType turns off a check in Immich's Postgres image, and in those derived from it. That check exits unless PGDATA is on
// one of a few kernel file systems, because network shares may not honour fsync. A synchronous volume is FUSE, and does honour it.
const ignoreFSType = "IGNORE_DATABASE_FSTYPE"

// allowJournal returns the environment of a container whose pod has a synchronous volume. A value that the pod sets stays.
func allowJournal(env []runtime.EnvVar, image runtime.Image) []runtime.EnvVar {
	sets := func(name string) bool {
		return slices.ContainsFunc(env, func(e runtime.EnvVar) bool { return e.Name == name })
	}
	postgres := sets("PGDATA") || slices.ContainsFunc(image.Env, func(e string) bool { return strings.HasPrefix(e, "PGDATA=") })
	if !postgres || sets(ignoreFSType) {
		return env
	}
	return append(env, runtime.EnvVar{Name: ignoreFSType, Value: "true"})
}
