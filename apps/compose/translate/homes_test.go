package translate

import (
	"io/fs"
	"reflect"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
)

func TestAWrittenPathHasOneHome(t *testing.T) {
	const (
		db     = "db: {image: x, volumes: ['/d:/d']}"
		others = ", job: {image: x, volumes: ['/d:/d']}, backup: {image: x, volumes: ['/d:/d:ro']}"
	)
	on := func(name, constraint string) string {
		return name + ": {image: x, volumes: ['/d:/d'], deploy: {placement: {constraints: [node." + constraint + "]}}}"
	}
	kinds := map[rune]facts.File{
		'F': {Type: fs.ModeDir}, 'e': {Type: fs.ModeDir, Empty: true}, 'N': {Type: fs.ModeDir, Network: true},
	}
	for name, c := range map[string]struct {
		has            string // what a, b and c have in /d and /d/sub: Files, empty, NFS, or nothing
		typedOn, homes string
		services       string
		pins, says     string // without pins it is refused; without says there is no warning
	}{
		"where up is typed":      {"eee", "c", "", db, "db=c", ""},
		"where the files are":    {"eFe", "c", "", db, "db=b", ""},
		"not on a cordoned peer": {"eee", "", "", db, "db=b", ""},
		"by a label":             {"eee", "b", "", on("db", "labels.disk == ssd"), "db=c", ""},
		"copies, one is here":    {"FF-", "b", "", db, "db=b", "uses that of this machine"},
		"copies, none is here":   {"FF-", "", "", db, "", "not known which is current"},
		"typed at a stale copy":  {"FFF", "c", "db=b", db, "db=b", ""},
		"its disk is unmounted":  {"FeF", "c", "db=b", db, "db=b", "stays on b, where /d is empty"},
		"its directory is gone":  {"F-F", "c", "db=b", db, "", "missing now"},
		"its peer is removed":    {"FFF", "c", "db=z", db, "", "has left the cluster"},
		"a label moves nothing":  {"FFF", "c", "db=b", on("db", "labels.disk == ssd"), "", "allow only c"},
		"renamed and shared":     {"FFF", "c", "old=b", db + others, "backup=b db=b job=b", ""},
		"a sharer's label":       {"eee", "b", "", db + ", " + on("job", "labels.disk == ssd"), "db=c job=c", ""},
		"a subdirectory":         {"FFF", "c", "db=b", "db: {image: x, volumes: ['/d/sub:/d']}", "db=b", ""},
		"moved":                  {"FFF", "a", "db=b job=b", on("db", "hostname == c") + others, "backup=c db=c job=c", "moves to c"},
		"moved without files":    {"eFe", "a", "db=b", on("db", "hostname == c"), "", "copy them first"},
		"apart on purpose":       {"eFe", "a", "db=b job=c", on("db", "hostname == b") + ", " + on("job", "hostname == c"), "db=b job=c", ""},
		"found apart":            {"FFF", "a", "db=b job=c", db + others, "backup=bc db=b job=c", "job has its own on c"},
		"NFS":                    {"NNN", "a", "db=b", db, "db=abc", ""},
		"read-only":              {"FFF", "a", "", "db: {image: x, volumes: ['/d:/d:ro']}", "db=abc", ""},
		"said to be shared": {"FFF", "a", "db=b",
			"db: {image: x, volumes: [{type: bind, source: /d, target: /d, x-rookery: {shared: true}}]}", "db=abc", ""},
		"spread": {"FFF", "a", "",
			"db: {image: x, volumes: ['/d:/d'], deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}}", "db=abc", "stays behind"},
	} {
		t.Run(name, func(t *testing.T) {
			site, files := threePeers(), compose.HostPath{}
			site.Local, site.Paths = c.typedOn, map[string]compose.HostPath{"/d": files, "/d/sub": files}
			site.Nodes = map[string]*v1.Node{
				"a": {Spec: v1.NodeSpec{Unschedulable: true}}, "b": {},
				"c": {ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"disk": "ssd"}}},
			}
			for i, letter := range c.has {
				if file, has := kinds[letter]; has {
					files[site.Peers[i]] = file
				}
			}
			for home := range strings.FieldsSeq(c.homes) {
				workload, peer, _ := strings.Cut(home, "=")
				site.Homes = site.Homes.With(compose.Home{Path: "/d", Workload: workload, Peers: []string{peer}})
			}
			file := "services: {" + c.services + "}"
			o := translatedAt(t, site, file)
			switch {
			case c.pins == "":
				o.wantFinding(compose.Refusal, "services.db.volumes", c.says)
				return
			case c.says != "":
				o.wantFinding(compose.Warning, "services.db.volumes", c.says)
			default:
				o.wantQuiet()
			}
			site.Homes, site.Local = o.Homes, "a"
			next := translatedAt(t, site, file)
			if o.pins() != c.pins || next.pins() != c.pins || !reflect.DeepEqual(o.Homes, next.Homes) {
				t.Errorf("pinned as %s %v, and by the next `up` as %s %v; want %s", o.pins(), o.Homes, next.pins(), next.Homes, c.pins)
			}
		})
	}
}

func (o outcome) pins() string {
	var all []string
	for _, s := range o.Services {
		required := o.template(s.Name).Spec.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution
		all = append(all, s.Name+"="+strings.Join(required.NodeSelectorTerms[0].MatchExpressions[0].Values, ""))
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func TestAWorkloadNamesItsSharedPaths(t *testing.T) {
	o := translatedAt(t, threePeers(), `services: {db: {image: x, volumes: ['/own:/own',
  {type: bind, source: /d, target: /d, x-rookery: {shared: true}}, {type: bind, source: /d, target: /e, x-rookery: {shared: true}}]}}`)
	shared := objectOf[*appsv1.Deployment](o, "db").Annotations[compose.SharedAnnotation]
	if !slices.ContainsFunc(o.template("db").Spec.Volumes, func(v v1.Volume) bool { return v.Name == shared && v.HostPath.Path == "/d" }) {
		t.Errorf("it names %q", shared)
	}
}
