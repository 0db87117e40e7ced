package imageupdate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// Newer lists the images whose tag has moved, for `rookery image list`.
func (u *Updater) Newer() (all []adminwire.NewerImage, err error) {
	entries, err := read(u.cfg.Store)
	for _, e := range entries {
		if e.Newer != "" {
			all = append(all, adminwire.NewerImage{
				ImageUse: adminwire.ImageUse{Workload: e.String(), Ref: e.Ref}, Digest: e.Newer, Waits: e.Waits,
			})
		}
	}
	return all, err
}

// Problems are those of the whole site, and so only the leader has any.
func (u *Updater) Problems() []adminwire.Problem {
	if !u.leading.Load() {
		return nil
	}
	entries, _ := read(u.cfg.Store) // the leader logs that, and writes the record anew
	return problems(entries)
}

func problems(entries []entry) (all []adminwire.Problem) {
	var refs []string
	for _, e := range entries {
		p := adminwire.Problem{
			ID: strings.ToLower(e.Kind) + "/" + e.Namespace + "/" + e.Name + "/image-updates", Severity: adminwire.Remark,
			What: fmt.Sprintf("%s %s/%s does not run the newer %s: %s", e.Kind, e.Namespace, e.Name, tagged(e.Ref), e.Waits),
			Do:   "see `rookery image list`",
		}
		switch {
		case e.Waits == "" && e.Newer != "":
			refs = include(refs, tagged(e.Ref))
			continue
		case e.Waits == "":
			continue
		case e.Newer == "":
			p.What = fmt.Sprintf("%s %s/%s cannot get a newer %s: %s", e.Kind, e.Namespace, e.Name, tagged(e.Ref), e.Waits)
			p.Do = "check its image's registry, the uplink and its imagePullSecrets, or remove its annotation " + Annotation
		case e.Stuck:
			p.Severity, p.Do = adminwire.Warning, fmt.Sprintf("check the image with `rookery image list`, or turn its updates off: "+
				"`rookery -n %s annotate %s %s %s-`", e.Namespace, strings.ToLower(e.Kind), e.Name, Annotation)
		}
		if !slices.ContainsFunc(all, func(other adminwire.Problem) bool { return other.ID == p.ID }) {
			all = append(all, p)
		}
	}
	if more := len(refs) - 3; more > 0 {
		refs = append(refs[:3], fmt.Sprintf("%d more", more))
	}
	if len(refs) > 0 {
		all = append(all, adminwire.Problem{
			ID: "cluster/newer-images", Severity: adminwire.Remark, What: "there are newer images for " + strings.Join(refs, ", "),
			Do: "`rookery image list` names the workloads; to update one automatically, annotate it with " + Annotation,
		})
	}
	return all
}
