package adopt

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/apps/compose/fill"
	volumes "github.com/rundigitalplatform/rookery/volume"
)

// Adoption has the hooks by which an `up` takes over an original.
type Adoption struct {
	*Original
	filler fill.Filler
	claims map[string]*v1.PersistentVolumeClaim // as they were before
}

// Begin prepares the adoption into a namespace. It changes nothing.
func (o *Original) Begin(ctx context.Context, filler fill.Filler, namespace string) (*Adoption, error) {
	claims, err := fill.Claims(ctx, filler.API, namespace)
	return &Adoption{Original: o, filler: filler, claims: claims}, err
}

// Model is the project to bring up. An external volume that the engine has is one of its own, so that it gets a claim.
func (a *Adoption) Model() *types.Project {
	model := *a.model
	model.Volumes = maps.Clone(model.Volumes)
	for key, v := range model.Volumes {
		if bool(v.External) && a.volumes[v.Name] != "" {
			v.External = false
			model.Volumes[key] = v
		}
	}
	return &model
}

// Amend has the claims of a plan wait for the files of the original's volumes. It adds findings about what it cannot take.
func (a *Adoption) Amend(ctx context.Context, plan *compose.Plan) error {
	if a.engine == nil {
		find(plan, compose.Warning, "volumes", "without the engine, it is not checked that the project is stopped, and its "+
			"images and anonymous volumes are not taken over")
	}
	taken := map[string]bool{}
	for _, claim := range claimsOf(plan) {
		name, key := a.volumeOf(claim)
		taken[name] = true
		a.take(plan, claim, name, key)
	}
	for i := range plan.Fills { // also those of ./data
		plan.Fills[i].Owners = a.owners
	}
	for _, name := range slices.Sorted(maps.Keys(a.volumes)) {
		if !taken[name] && hasFiles(a.volumes[name]) {
			find(plan, compose.Warning, "volumes", "the volume %s is not copied, because it has no claim: "+
				"its service is in another profile, runs once, or has fewer replicas. Its files stay in %s",
				name, a.volumes[name])
		}
	}
	return a.checkNetworks(ctx, plan)
}

// take has a claim filled from the engine's volume of that name.
func (a *Adoption) take(plan *compose.Plan, claim *v1.PersistentVolumeClaim, name, key string) {
	switch old, dir := a.claims[claim.Name], a.volumes[name]; {
	case dir == "" && old == nil:
		find(plan, compose.Warning, key, "%s has no volume for %s, so that begins as in a new project",
			a.from, claim.Annotations[alias.SourceAnnotation])
	case dir == "":
	case old != nil && !adopted(old):
		find(plan, compose.Refusal, key, "the claim %s exists with data of its own, which is never overwritten. To replace it with "+
			"the volume %s: `rookery compose down`, `rookery -n %s delete pvc %[1]s`, and adopt again", claim.Name, name, plan.Namespace)
	case !isDir(dir): // a source that is missing would be taken for an empty one
		find(plan, compose.Refusal, key, "the directory %s of the volume %s cannot be read: run this as root", dir, name)
	default:
		plan.Fills = append(plan.Fills, compose.Fill{Claim: claim.Name, Source: dir, Path: key})
		a.mark(claim, name)
	}
}

func find(plan *compose.Plan, severity compose.Severity, key, format string, args ...any) {
	plan.Findings = append(plan.Findings, compose.Finding{Severity: severity, Path: key, Message: fmt.Sprintf(format, args...)})
}

// BeforeStart comes just before the files are copied. It checks again that the original is stopped, since pulling may
// have taken long.
func (a *Adoption) BeforeStart(ctx context.Context, _ *compose.Plan) error {
	return a.checkStopped(ctx)
}

// mark has a claim wait for its files. That of an external volume is left as if made by hand, so that `down -v` spares it.
func (a *Adoption) mark(claim *v1.PersistentVolumeClaim, name string) {
	if old := a.claims[claim.Name]; old == nil || old.Annotations[volumes.ImportAnnotation] != "" {
		claim.Annotations[volumes.ImportAnnotation] = volumes.ImportFirst
	}
	for _, v := range a.model.Volumes {
		if bool(v.External) && v.Name == name {
			delete(claim.Labels, alias.KindLabel)
			delete(claim.Annotations, alias.SourceAnnotation)
		}
	}
}

// adopted tells whether an adoption has made a claim that is not for a directory.
func adopted(claim *v1.PersistentVolumeClaim) bool {
	kind := claim.Labels[alias.KindLabel]
	return claim.Labels[compose.ProjectLabel] != "" && (kind == "" || compose.Disposable(claim)) &&
		(claim.Annotations[volumes.ImportAnnotation] == volumes.ImportFirst || claim.Annotations[compose.FilledAnnotation] != "")
}

// claimsOf are the plan's claims for named and anonymous volumes.
func claimsOf(plan *compose.Plan) (all []*v1.PersistentVolumeClaim) {
	for _, object := range plan.Objects {
		if claim, is := object.(*v1.PersistentVolumeClaim); is && compose.Disposable(claim) {
			all = append(all, claim)
		}
	}
	return all
}

// volumeOf returns the engine's name of the volume that a claim stands for, if it has one, and the key for a finding.
func (o *Original) volumeOf(claim *v1.PersistentVolumeClaim) (name, key string) {
	source := claim.Annotations[alias.SourceAnnotation]
	if claim.Labels[alias.KindLabel] == alias.Named {
		return source, keyOf(o.model, source)
	}
	service, target, _ := strings.Cut(source, ":")
	number, _ := strconv.Atoi(claim.Annotations[replica.NumberAnnotation]) // that of the first has none
	if c := o.containerOf(service, max(number, 1)); c != nil {
		if i := slices.IndexFunc(c.Mounts, func(m mount) bool { return path.Clean(m.Destination) == target }); i >= 0 {
			name = c.Mounts[i].Name
		}
	}
	return name, "services." + service + ".volumes"
}

// keyOf is the path of the key that declares a named volume.
func keyOf(model *types.Project, name string) string {
	for _, key := range model.VolumeNames() {
		if model.Volumes[key].Name == name {
			return "volumes." + key
		}
	}
	return "volumes"
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// hasFiles is true for a directory with entries, and for one that this user may not look into.
func hasFiles(path string) bool {
	dir, err := os.Open(path)
	if err != nil {
		return !errors.Is(err, os.ErrNotExist)
	}
	defer dir.Close()
	_, err = dir.Readdirnames(1)
	return !errors.Is(err, io.EOF)
}
