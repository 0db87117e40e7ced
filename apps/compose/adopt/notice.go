package adopt

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/fill"
)

// VolumePlaces are where [Notice] looks. They are directories, because a request to Docker's socket would start its
// daemon and the containers with it. podman is the socket of the peer on this machine, which runs anyway.
func VolumePlaces(podman string) []string {
	if podman == "" || podman == systemPodman {
		podman = "/var/lib/containers/storage/volumes"
	}
	return []string{"/var/lib/docker/volumes", "/var/snap/docker/common/var-lib-docker/volumes", podman}
}

// Notice adds findings to the plan of an `up` that adopts nothing: a warning for each new claim whose volume is in one
// of the places with files, and a refusal if an adoption was interrupted. claims are those that exist.
func Notice(ctx context.Context, filler fill.Filler, model *types.Project, plan *compose.Plan,
	claims map[string]*v1.PersistentVolumeClaim, places []string) error {
	for _, name := range slices.Sorted(maps.Keys(claims)) {
		if !adopted(claims[name]) || claims[name].DeletionTimestamp != nil {
			continue
		}
		waits, err := filler.Awaits(ctx, claims[name])
		if err != nil {
			return err
		}
		if waits {
			find(plan, compose.Refusal, "volumes", "the claim %s waits for the files of an interrupted adoption: run `rookery "+
				"compose adopt` again, or begin empty after `rookery -n %s delete pvc %[1]s`", name, plan.Namespace)
		}
	}
	for _, claim := range claimsOf(plan) {
		name := claim.Annotations[alias.SourceAnnotation]
		if claims[claim.Name] != nil || claim.Labels[alias.KindLabel] != alias.Named {
			continue
		}
		if dir := filledVolume(ctx, name, places); dir != "" {
			find(plan, compose.Warning, keyOf(model, name), "it begins empty, although Docker or Podman has data for it in %s. "+
				"To take that over: `rookery compose down`, `rookery -n %s delete pvc %s`, and `rookery compose adopt`",
				dir, plan.Namespace, claim.Name)
		}
	}
	return nil
}

// patience bounds what a hint may cost an `up`.
const patience = 2 * time.Second

// filledVolume returns the directory of a volume with files; "" if none is seen. A place that cannot be read has none:
// this is a hint, and users without root cannot look.
func filledVolume(ctx context.Context, name string, places []string) string {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for _, place := range places {
		dir := filepath.Join(place, name, "_data")
		if strings.HasSuffix(place, ".sock") {
			v, err := newEngine(place).volume(ctx, name)
			if dir = v.Mountpoint; err != nil {
				continue
			}
		}
		if isDir(dir) && hasFiles(dir) {
			return dir
		}
	}
	return ""
}
