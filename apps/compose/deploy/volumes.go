package deploy

import (
	"context"
	"slices"

	"github.com/rundigitalplatform/rookery/api/alias"
)

// Volumes returns the names that Docker would give the named volumes of these services, or of all, sorted.
func (p *Project) Volumes(ctx context.Context, services []string) (names []string, _ error) {
	s, err := p.snapshot(ctx, kindClaim)
	if err != nil {
		return nil, err
	}
	for _, claim := range s.objects.of(kindClaim) {
		mounted := slices.ContainsFunc(s.selected(services), func(w *workload) bool { return w.mounts(claim.GetName()) })
		if claim.GetLabels()[alias.KindLabel] == alias.Named && (mounted || len(services) == 0) {
			names = append(names, claim.GetAnnotations()[alias.SourceAnnotation])
		}
	}
	slices.Sort(names)
	return names, nil
}
