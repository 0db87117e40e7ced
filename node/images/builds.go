package images

import (
	"context"
	"math"
	"slices"

	"github.com/rundigitalplatform/rookery/runtime"
)

// LabelBuild on an image names the series of builds that it belongs to. Old builds of a series are removed.
const LabelBuild = "io.rookery.build"

// keptBuilds of a series stay: the one that runs, and two for `rookery rollout undo`.
const keptBuilds = 3

// removeOldBuilds frees the space of builds that later ones have replaced. They count as loaded by hand, so nothing
// else would remove them.
func (m *Manager) removeOldBuilds(ctx context.Context) error {
	// A pulled image may have any label, and would push the builds of that series out.
	all := slices.DeleteFunc(slices.Clone(m.List()), func(image runtime.Image) bool { return m.Pulled(image.ID) })
	if len(m.cfg.Policy.oldBuilds(all, nil)) == 0 {
		return nil
	}
	order := m.cfg.Policy.oldBuilds(all, slices.Concat(m.cfg.Named(), m.spared()))
	_, err := m.removeOf(ctx, order, math.MaxInt64, func(candidate) bool { return true })
	return err
}

// oldBuilds are those beyond the newest of each series that have no name, and that nothing uses.
func (p Policy) oldBuilds(all []runtime.Image, named []string) (old []candidate) {
	builds := slices.DeleteFunc(slices.Clone(all), func(image runtime.Image) bool { return image.Labels[LabelBuild] == "" })
	slices.SortStableFunc(builds, func(a, b runtime.Image) int { return b.Created.Compare(a.Created) })
	newer := map[string]int{}
	for _, image := range builds {
		series := image.Labels[LabelBuild]
		newer[series]++
		unused := len(image.Names) == 0 && image.Containers == 0 && !names(named, &image) && !p.pins(&image)
		if _, pinned := image.Labels[LabelPinned]; newer[series] > keptBuilds && unused && !pinned {
			old = append(old, candidate{image, image.Created})
		}
	}
	return old
}
