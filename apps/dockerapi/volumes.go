package dockerapi

import (
	"cmp"
	"encoding/json"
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

// addVolume adds a claim unless it stands for a bind mount. Of the claims by which projects share a volume, the oldest
// counts. After an error the volume lacks its own labels.
func (v *view) addVolume(claim *v1.PersistentVolumeClaim, project string) error {
	name, created := container.VolumeName(claim), claim.CreationTimestamp.UTC()
	if first, seen := v.volumes[name]; name == "" || seen && !created.Before(first.CreatedAt) {
		return nil
	}
	var own map[string]string
	err := json.Unmarshal([]byte(cmp.Or(claim.Annotations[compose.VolumeLabelsAnnotation], "{}")), &own)
	labels := map[string]string{}
	maps.Copy(labels, own)
	switch claim.Labels[alias.KindLabel] {
	case alias.Anonymous:
		labels["com.docker.volume.anonymous"] = ""
	case alias.Named:
		labels[labelPrefix+"project"] = project
		if key, derived := strings.CutPrefix(name, project+"_"); derived { // the key of one with `name:` is not stored
			labels[labelPrefix+"volume"] = key
		}
	}
	if v.volumes == nil {
		v.volumes = map[string]volume{}
	}
	v.volumes[name] = volume{Name: name, Driver: localDriver, Scope: "local", CreatedAt: created, Labels: labels}
	return err
}

func listVolumes(v *view, r *http.Request) (any, error) {
	f, err := filtersOf(r, "name", "label", "driver", "dangling")
	if err := cmp.Or(err, f.checkBool("dangling"), v.claimsRefused); err != nil {
		return nil, err
	}
	used := map[string]bool{}
	for _, c := range v.all {
		for _, m := range c.mounts() {
			used[m.Name] = true
		}
	}
	found := []volume{}
	for _, name := range slices.Sorted(maps.Keys(v.volumes)) {
		if f.named(name) && f.labelled(v.volumes[name].Labels) && f.is("driver", localDriver) && f.isBool("dangling", !used[name]) {
			found = append(found, v.volumes[name])
		}
	}
	return struct{ Volumes []volume }{found}, nil
}

func inspectVolume(v *view, r *http.Request) (any, error) {
	name := r.PathValue("name")
	if found, exists := v.volumes[name]; exists {
		return found, nil
	}
	return nil, cmp.Or(v.claimsRefused, fail(http.StatusNotFound, "get %s: no such volume", name))
}
