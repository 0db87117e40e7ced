package successor

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/client-go/kubernetes/fake"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/volume"
)

func parse[T any](format string, args ...any) *T {
	out := new(T)
	if err := yaml.UnmarshalStrict(fmt.Appendf(nil, format, args...), out); err != nil {
		panic(err)
	}
	return out
}

func pod(name, memory, spec string) *corev1.Pod {
	return parse[corev1.Pod](`{metadata: {namespace: shop, name: %s},
		spec: {containers: [{name: c, resources: {requests: {memory: %s}}}], %s}}`, name, memory, spec)
}

func TestPlaces(t *testing.T) {
	const node = `{metadata: {name: %[1]s, labels: {host: %[1]s}}, status: {allocatable: {memory: 1Gi, pods: 10}}}`
	const mounts = `volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]`
	onePeer := func(s *Site) { s.Nodes = s.Nodes[:1] }
	otherFull := func(s *Site) { s.Pods = append(s.Pods, pod("big", "1Gi", "nodeName: b")) }
	cordoned := func(s *Site) { onePeer(s); s.Nodes[0].Spec.Unschedulable = true }
	local := func(s *Site) {
		s.Volumes = append(s.Volumes, parse[corev1.PersistentVolume](`{spec: {claimRef: {namespace: shop, name: data},
			nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: host, operator: In, values: [a]}]}]}}}}`))
	}
	replicated := func(s *Site) {
		s.Volumes = append(s.Volumes, parse[corev1.PersistentVolume](`{metadata: {annotations: {%s: a}}, spec: {
			claimRef: {namespace: shop, name: data}, csi: {driver: %s, volumeHandle: v, volumeAttributes: {kind: replicated}}}}`,
			volume.HomeAnnotation, volume.Driver))
	}
	shared := func(s *Site) { replicated(s); s.Pods = append(s.Pods, pod("cron", "0", "nodeName: a, "+mounts)) }
	for name, c := range map[string]struct {
		site               func(*Site)
		memory, spec, want string
	}{
		"in the old pod's room":     {onePeer, "800Mi", "", "a"},
		"too large for one peer":    {onePeer, "900Mi", "", "a has too little memory"},
		"on the other peer":         {func(*Site) {}, "900Mi", "", "b"},
		"the other peer is full":    {otherFull, "900Mi", "", "a has too little memory, b has too little memory"},
		"it preempts":               {otherFull, "900Mi", "priority: 1", "a b"},
		"it may not preempt":        {onePeer, "900Mi", "priority: 1, preemptionPolicy: Never", "a has too little memory"},
		"the only peer is cordoned": {cordoned, "0", "", "a is cordoned"},
		"nodeName passes a cordon":  {cordoned, "0", "nodeName: a", "a"},
		"nodeName of no node":       {onePeer, "0", "nodeName: x", "there is no Node x"},
		"it selects a full peer":    {otherFull, "1Mi", "nodeSelector: {host: b}", "b has too little memory"},
		"it selects none":           {onePeer, "0", "nodeSelector: {host: x}", "a does not match its node selector or affinity"},
		"a foreign scheduler":       {onePeer, "9Gi", "schedulerName: own", "a"},
		"devices are not judged":    {onePeer, "0", "resourceClaims: [{name: gpu, resourceClaimName: gpu}]", "a"},
		"a local volume":            {local, "900Mi", mounts, "a has too little memory, b does not have the volume of claim data"},
		"a replicated volume":       {replicated, "900Mi", mounts, "b"},
		"a shared volume": {shared, "900Mi", mounts,
			"a has too little memory, b cannot get the volume that pod cron uses on a"},
		"a shared volume that moves": {shared, "0", "nodeSelector: {host: b}, " + mounts, "b"},
		"its companion may come with it": {onePeer, "0", `affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution:
			[{topologyKey: host, labelSelector: {matchLabels: {app: db}}}]}}`, "a"},
	} {
		old := pod("old", "600Mi", "nodeName: a")
		site := Site{
			Nodes: []*corev1.Node{parse[corev1.Node](node, "a"), parse[corev1.Node](node, "b")},
			Pods:  []*corev1.Pod{old, pod("neighbour", "200Mi", "nodeName: a")},
		}
		c.site(&site)
		places, err := site.Without(old).Places(pod("next", c.memory, c.spec))
		got := strings.Join(places, " ")
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// No Node advertises a resource that a DRA driver gives.
func TestExtendedResources(t *testing.T) {
	api := fake.NewSimpleClientset(parse[resourcev1.DeviceClass](`{metadata: {name: gpu}, spec: {extendedResourceName: a.com/gpu}}`))
	node := parse[corev1.Node](`{metadata: {name: a}, status: {allocatable: {pods: 10}}}`)
	for _, c := range []struct {
		resource, status string
		fits             bool
	}{
		{"a.com/gpu", "", true},
		{"deviceclass.resource.kubernetes.io/gpu", "", true},
		{"a.com/other", "", false},
		{"a.com/other", "extendedResourceClaimStatus: {requestMappings: [{resourceName: a.com/other}]}", true},
	} {
		next := parse[corev1.Pod](`{spec: {containers: [{resources: {requests: {%s: 1}}}]}, status: {%s}}`, c.resource, c.status)
		byClaim, err := ByClaim(t.Context(), api, next)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := (Site{Nodes: []*corev1.Node{node}, ByClaim: byClaim}).Places(next); (err == nil) != c.fits {
			t.Errorf("%+v: %v", c, err)
		}
		if len(next.Spec.Containers[0].Resources.Requests) != 1 {
			t.Errorf("%+v: the pod was changed", c)
		}
	}
}

func TestMissing(t *testing.T) {
	api := fake.NewSimpleClientset(
		parse[corev1.Secret](`{metadata: {namespace: shop, name: login}, data: {user: ""}}`),
		parse[corev1.ConfigMap](`{metadata: {namespace: shop, name: conf}, data: {a: ""}, binaryData: {b: ""}}`),
		parse[corev1.PersistentVolumeClaim](`{metadata: {namespace: shop, name: data}, spec: {storageClassName: x, volumeName: v}}`),
		parse[corev1.PersistentVolumeClaim](`{metadata: {namespace: shop, name: new}, spec: {storageClassName: x}}`),
	)
	env := func(fields string) string { return "initContainers: [{" + fields + "}]" }
	mounted := func(source string) string {
		return env("volumeMounts: [{name: v}]") + ", volumes: [{name: v, " + source + "}]"
	}
	for spec, want := range map[string]string{
		env("envFrom: [{secretRef: {name: login}}, {configMapRef: {name: conf}}]"):      "",
		env("envFrom: [{secretRef: {name: conf}}]"):                                     "Secret conf does not exist",
		env("envFrom: [{configMapRef: {name: x}}]"):                                     "ConfigMap x does not exist",
		env("envFrom: [{configMapRef: {name: x, optional: true}}]"):                     "",
		env("env: [{valueFrom: {secretKeyRef: {name: login, key: user}}}]"):             "",
		env("env: [{valueFrom: {secretKeyRef: {name: login, key: password}}}]"):         "Secret login has no key password",
		env("env: [{valueFrom: {configMapKeyRef: {name: conf, key: c}}}]"):              "ConfigMap conf has no key c",
		mounted("configMap: {name: conf, items: [{key: a}, {key: b}]}"):                 "",
		mounted("secret: {secretName: x}"):                                              "Secret x does not exist",
		mounted("projected: {sources: [{configMap: {name: conf, items: [{key: c}]}}]}"): "ConfigMap conf has no key c",
		mounted("persistentVolumeClaim: {claimName: data}"):                             "",
		mounted("persistentVolumeClaim: {claimName: x}"):                                "PersistentVolumeClaim x does not exist",
		"volumes: [{name: unmounted, secret: {secretName: x}}]":                         "",
		"imagePullSecrets: [{name: x}]":                                                 "",
		mounted("persistentVolumeClaim: {claimName: new}"): "PersistentVolumeClaim new has no volume, " +
			"and its StorageClass x does not exist",
	} {
		if got, err := Missing(t.Context(), api, Needs(pod("next", "0", spec))); got != want || err != nil {
			t.Errorf("%s: got %q, %v, want %q", spec, got, err, want)
		}
	}
}
