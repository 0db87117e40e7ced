package apply

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/render"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

const mountsData = "{name: app, volumeMounts: [{name: data, mountPath: /data}],"

// mounting is a Deployment with its claim.
func mounting(name, image, claimName string) string {
	return claim("name: "+claimName, "1Gi") + "\n---\n" + strings.NewReplacer("{name: app,", mountsData,
		"containers:", "volumes: [{name: data, persistentVolumeClaim: {claimName: "+claimName+"}}], containers:",
	).Replace(workload("Deployment", name, image, ""))
}

func (s *site) bind(claim string) {
	poll.Until(s.t, patience, "there is the claim", func() bool { return s.uid(kindClaim, claim) != nil })
	s.edit(kindClaim, claim, `{"spec":{"volumeName":"pv"}}`)
}

func TestAnEmptyClaimDoesNotReplaceOneWithData(t *testing.T) {
	t.Parallel()
	for name, files := range map[string]func(s *site, name string) *render.Contents{
		"claim":    func(s *site, name string) *render.Contents { return s.manifests(mounting("db", "db:1", name)) },
		"workload": func(s *site, name string) *render.Contents { return s.manifests(mounting(name, "db:"+name, name)) },
		"release": func(s *site, name string) *render.Contents {
			return s.chart(name, "", map[string]string{"templates/a.yaml": mounting(name, "db:1", name)})
		},
		"project": func(s *site, name string) *render.Contents {
			return s.project(fmt.Sprintf(`{volumes: {%s: {}}, services: {db: {image: "db:1", volumes: ["%[1]s:/d"]}}}`, name))
		},
		"set": func(s *site, name string) *render.Contents {
			set := workload("StatefulSet", name, "db:1", "volumeClaimTemplates: ["+claim("name: data", "1Gi")+"],")
			return s.manifests(strings.Replace(set, "{name: app,", mountsData, 1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, old := newSite(t, "swap-"+name), "old"
			if name == "set" {
				old = "data-old-0"
			}
			s.update(files(s, "old"))
			s.preview(files(s, "new")) // it has no data yet
			s.bind(old)
			s.preview(files(s, "old"))
			_, err := s.Preview(t.Context(), files(s, "new"))
			s.says(err, "its data is in the claim swap-"+name+"/"+old, "annotate pvc "+old+" "+delivery.ReplaceableAnnotation)
			s.edit(kindClaim, old, `{"metadata":{"annotations":{"`+delivery.ReplaceableAnnotation+`":"true"}}}`)
			s.preview(files(s, "new"))
		})
	}
}

func TestWhatIsNoSwap(t *testing.T) {
	t.Parallel()
	s := newSite(t, "no-swap")
	s.update(s.manifests(mounting("db", "db:1", "old"), claim("name: restored", "1Gi")))
	s.bind("old")
	s.bind("restored")
	s.preview(s.manifests(mounting("db", "db:1", "restored")))
	s.preview(s.manifests(mounting("renamed", "db:1", "old")))
	s.preview(s.manifests(mounting("blog", "blog:1", "new")))
	s.preview(s.manifests(mounting("db", "db:1", "old"), mounting("second", "db:1", "new")))
	s.preview(s.manifests(strings.Replace(mounting("db", "db:1", "clone"), "accessModes:",
		"dataSource: {kind: PersistentVolumeClaim, name: old}, accessModes:", 1)))
}
