package render

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/loader/archive"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
)

// withDependencies adds those that are not in charts/, as `helm dependency build` does.
func (u *unit) withDependencies(ctx context.Context, files chartTree, chain []string) (chartTree, error) {
	c, err := loadChart(files)
	if err != nil {
		return nil, err
	}
	added := map[string]bool{}
	for _, d := range c.Metadata.Dependencies {
		version := lockedVersion(c, d)
		present := func(sub *chart.Chart) bool { return sub.Name() == d.Name }
		if added[d.Name+" "+version] || slices.ContainsFunc(c.Dependencies(), present) {
			continue
		}
		added[d.Name+" "+version] = true
		sub, err := u.dependency(ctx, d, version, chain)
		if err != nil {
			return nil, fmt.Errorf("the dependency %s: %w", d.Name, err)
		}
		for _, file := range sub {
			name := fmt.Sprintf("charts/%s-%d/%s", path.Base(d.Name), len(added), file.Name)
			files = append(files, &archive.BufferedFile{Name: name, Data: file.Data})
		}
	}
	return files, nil
}

func (u *unit) dependency(ctx context.Context, d *chart.Dependency, version string,
	chain []string) (chartTree, error) {
	if place, local := strings.CutPrefix(d.Repository, "file://"); local && path.IsAbs(place) {
		return nil, fmt.Errorf("%s %w", place, ErrOutside)
	} else if local {
		return u.chartFiles(ctx, path.Join(chain[len(chain)-1], place), chain)
	} else if !strings.Contains(d.Repository, "://") {
		return nil, errors.New("it is not in charts/, and its repository is not a URL: " +
			"write https://…, oci://… or file://…")
	}
	content, err := u.remoteChart(ctx, d.Repository, d.Name, version)
	if err != nil {
		return nil, err
	}
	return unpack(content)
}

// lockedVersion is that of Chart.lock, unless Chart.yaml has moved on.
func lockedVersion(c *chart.Chart, d *chart.Dependency) string {
	for _, locked := range cmp.Or(c.Lock, &chart.Lock{}).Dependencies {
		if locked.Name == d.Name && locked.Repository == d.Repository && chartutil.IsCompatibleRange(d.Version, locked.Version) {
			return locked.Version
		}
	}
	return d.Version
}
