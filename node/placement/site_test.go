package placement

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

func parse[T any](t *testing.T, format string, args ...any) *T {
	t.Helper()
	out := new(T)
	if err := yaml.UnmarshalStrict(fmt.Appendf(nil, format, args...), out); err != nil {
		t.Fatal(err)
	}
	return out
}

func TestFits(t *testing.T) {
	const (
		big    = `containers: [{resources: {requests: {memory: 600Mi}}}]`
		port   = `containers: [{ports: [{hostPort: 80, protocol: TCP}]}]`
		term   = `{requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: host, labelSelector: {matchLabels: {app: web}}}]}`
		apart  = `affinity: {podAntiAffinity: ` + term + `}`
		beside = `affinity: {podAffinity: ` + term + `}`
		spread = `topologySpreadConstraints: [{maxSkew: 1, topologyKey: host, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: web}}`
	)
	// The pod is on a, which dies. There is another one on b. May it go to b?
	for name, c := range map[string]struct{ pod, other, node, want string }{
		"nothing in the way":           {},
		"cordoned":                     {node: `unschedulable: true`, want: "is cordoned"},
		"tainted":                      {node: `taints: [{key: gpu, effect: NoSchedule}]`, want: "has the taint gpu"},
		"tolerated":                    {pod: `tolerations: [{operator: Exists}]`, node: `taints: [{key: gpu, effect: NoSchedule}]`},
		"a taint that only prefers":    {node: `taints: [{key: gpu, effect: PreferNoSchedule}]`},
		"selector":                     {pod: `nodeSelector: {host: a}`, want: "does not match its node selector or affinity"},
		"room for one":                 {pod: big},
		"no room for two":              {pod: big, other: big, want: "has too little memory"},
		"a device that it lacks":       {pod: `containers: [{resources: {requests: {x.io/tpu: 1}}}]`, want: "has too little x.io/tpu"},
		"host port":                    {pod: port, other: port, want: "has a pod on host port 80"},
		"its anti-affinity":            {pod: apart, want: "has a pod that it must not run beside"},
		"the other's anti-affinity":    {other: apart, want: "has a pod that it must not run beside"},
		"affinity":                     {pod: beside},
		"a dead node is a domain":      {pod: spread + `}]`, want: "would break its topology spread constraints"},
		"unless its taints are heeded": {pod: spread + `, nodeTaintsPolicy: Honor}]`},
	} {
		t.Run(name, func(t *testing.T) {
			const node = `{metadata: {name: %[1]s, labels: {host: %[1]s}}, spec: {%[2]s}, status: {allocatable: {memory: 1Gi, pods: 10}}}`
			const pod = `{metadata: {name: on-%[1]s, labels: {app: web}}, spec: {nodeName: %[1]s, %[2]s}}`
			asked := parse[corev1.Pod](t, pod, "a", c.pod)
			site := NewSite([]*corev1.Node{parse[corev1.Node](t, node, "a", ""), parse[corev1.Node](t, node, "b", c.node)},
				[]*corev1.Pod{asked, parse[corev1.Pod](t, pod, "b", c.other)})
			rest, got := site.Without("a"), ""
			if err := rest.Fits(asked, "b"); err != nil {
				got = err.Error()
			}
			if got != c.want {
				t.Errorf("b %q, want %q", got, c.want)
			}
			rest.Move(asked, "b")
			if len(rest.Pods("b")) != 2 || len(site.Pods("a")) != 1 || len(site.Pods("b")) != 1 {
				t.Errorf("a move in the copy: %d pods on its b; %d and %d in the site", len(rest.Pods("b")), len(site.Pods("a")), len(site.Pods("b")))
			}
		})
	}
}

func TestAnAntiAffinityGoesWithItsPod(t *testing.T) {
	const node = `{metadata: {name: %[1]s, labels: {host: %[1]s, zone: z}}, status: {allocatable: {pods: 10}}}`
	nodes := []*corev1.Node{parse[corev1.Node](t, node, "a"), parse[corev1.Node](t, node, "b")}
	repelling := func(key string) *corev1.Pod {
		return parse[corev1.Pod](t, `{metadata: {name: db}, spec: {nodeName: a, affinity: {podAntiAffinity: {
			requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: %s, labelSelector: {}}]}}}}`, key)
	}
	web := parse[corev1.Pod](t, `{metadata: {name: web}}`)

	site := NewSite(nodes, []*corev1.Pod{repelling("host")})
	site.Move(repelling("host"), "b")
	if a, b := site.Fits(web, "a"), site.Fits(web, "b"); a != nil || b == nil {
		t.Errorf("after its move to b: a %v, b %v", a, b)
	}
	site = NewSite(nodes, []*corev1.Pod{repelling("zone")})
	if without, with := site.Without("a").Fits(web, "b"), site.Fits(web, "b"); without != nil || with == nil {
		t.Errorf("b without its machine: %v; with it: %v", without, with)
	}
}
