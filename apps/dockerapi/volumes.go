package dockerapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
)

// localDriver is the driver of every volume, as Docker's clients know it.
const localDriver = "local"

// claimIn is a claim with its namespace.
type claimIn struct {
	*v1.PersistentVolumeClaim
	in *namespace
}

// volumes returns the claims that are volumes to Docker, by name. Of projects that share a volume, the first has it.
func (v *view) volumes() (map[string]volume, error) {
	all := map[string]volume{}
	for _, claim := range v.claims {
		name := container.VolumeName(claim.PersistentVolumeClaim)
		if first, seen := all[name]; name == "" || seen && !claim.CreationTimestamp.Time.Before(first.CreatedAt) {
			continue
		}
		labels, err := claim.labels(name)
		if err != nil {
			return nil, err
		}
		all[name] = volume{Name: name, Driver: localDriver, Scope: "local", CreatedAt: claim.CreationTimestamp.UTC(), Labels: labels}
	}
	return all, v.claimsRefused
}

// labels returns those that the volume with a name has under Docker Compose.
func (c claimIn) labels(name string) (map[string]string, error) {
	labels := map[string]string{}
	if err := json.Unmarshal([]byte(cmp.Or(c.Annotations[compose.VolumeLabelsAnnotation], "{}")), &labels); err != nil || labels == nil {
		return nil, fmt.Errorf("the labels of volume %s are damaged: remove them with `rookery annotate -n %s pvc %s %s-`",
			name, c.Namespace, c.Name, compose.VolumeLabelsAnnotation)
	}
	switch c.Labels[alias.KindLabel] {
	case alias.Anonymous:
		labels["com.docker.volume.anonymous"] = ""
	case alias.Named:
		labels[labelPrefix+"project"] = c.in.project()
		if key, derived := strings.CutPrefix(name, c.in.project()+"_"); derived { // the key of one with `name:` is not stored
			labels[labelPrefix+"volume"] = key
		}
	}
	return labels, nil
}

func listVolumes(v *view, r *http.Request) (any, error) {
	f, err := filtersOf(r, "name", "label", "driver", "dangling")
	if err == nil {
		err = f.checkBool("dangling")
	}
	if err != nil {
		return nil, err
	}
	all, err := v.volumes()
	if err != nil {
		return nil, err
	}
	used := map[string]bool{}
	for _, c := range v.all {
		for _, m := range c.mounts() {
			used[m.Name] = true
		}
	}
	found := []volume{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if f.named(name) && f.labelled(all[name].Labels) && f.is("driver", localDriver) && f.isBool("dangling", !used[name]) {
			found = append(found, all[name])
		}
	}
	return struct{ Volumes []volume }{found}, nil
}

func inspectVolume(v *view, r *http.Request) (any, error) {
	all, err := v.volumes()
	if err != nil {
		return nil, err
	}
	if found, exists := all[r.PathValue("name")]; exists {
		return found, nil
	}
	return nil, fail(http.StatusNotFound, "get %s: no such volume", r.PathValue("name"))
}
