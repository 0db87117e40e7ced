package rebalance

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/control/rollout"
)

type setup func(*world)

// web is a Deployment on b, b and c, with these fields of its pods and of its own.
func web(pod, deployment string, more ...setup) setup {
	return func(w *world) {
		patch(w, w.deploy("web", "bbc", pod), "{%s}", deployment)
		for _, f := range more {
			f(w)
		}
	}
}

func nodeA(fields string) setup { return func(w *world) { patch(w, w.Nodes[0], "{%s}", fields) } }

func singles(on string) setup {
	return func(w *world) {
		for i, node := range on {
			w.deploy(fmt.Sprint("app", i), string(node), "")
		}
	}
}

func owned(kind string) setup {
	return func(w *world) { w.run(kind, "x", "bbbc", w.template("x", "")) }
}

func budget(allowed int) setup {
	return func(w *world) {
		w.Budgets = append(w.Budgets, patch(w, &policyv1.PodDisruptionBudget{},
			`{metadata: {name: pdb}, spec: {selector: {matchLabels: {app: web}}}, status: {disruptionsAllowed: %d}}`, allowed))
	}
}

func autoscaler(desired int) setup {
	return func(w *world) {
		w.Autoscalers = append(w.Autoscalers, patch(w, &autoscalingv2.HorizontalPodAutoscaler{},
			`{metadata: {name: hpa}, spec: {scaleTargetRef: {kind: Deployment, name: web}}, status: {currentReplicas: 3, desiredReplicas: %d}}`, desired))
	}
}

// version adds another ReplicaSet of web, whose own has revision 2.
func version(revision, replicas int, mark *rollout.Mark) setup {
	return func(w *world) {
		const notes = `metadata: {annotations: {deployment.kubernetes.io/revision: "%d"}}`
		patch(w, w.ReplicaSets[0], "{"+notes+"}", 2)
		set := patch(w, &appsv1.ReplicaSet{}, "{"+notes+", spec: {replicas: %d}}", revision, replicas)
		set.UID, set.OwnerReferences = "other", w.ReplicaSets[0].OwnerReferences
		rollout.Write(set, mark, "")
		w.ReplicaSets = append(w.ReplicaSets, set)
	}
}

// database is a StatefulSet on b with a volume, and two pods beside it that cannot move.
func database(kind, copies string) setup {
	return func(w *world) {
		w.stateful("db", "b", w.claim("data", kind, copies))
		w.run("", "x", "bc", w.template("x", ""))
	}
}

const (
	recreate = `spec: {strategy: {type: Recreate}}`
	emptyDir = `volumes: [{name: tmp, emptyDir: {}}]`
	inMemory = `volumes: [{name: tmp, emptyDir: {medium: Memory}}]`
)

// composed makes all pods those of Compose services, about whose files their peers give this answer.
func composed(written string, err error) setup {
	return func(w *world) {
		for _, pod := range w.Pods {
			pod.Annotations = map[string]string{podoptions.Annotation: `{"containers": {"": {"docker": true}}}`}
		}
		w.Written = func(*corev1.Pod) (string, error) { return written, err }
	}
}

func TestPlan(t *testing.T) {
	const toDB = `{topologyKey: host, labelSelector: {matchLabels: {app: db}}}`
	db := func(on, spec string) setup {
		return func(w *world) { w.run("DaemonSet", "db", on, w.template("db", spec)) }
	}
	for name, c := range map[string]struct {
		setup setup
		moves string // FROM>TO, with "stops" and "asked" if it is so
		stays string // a part of the first reason
	}{
		"even":                   {setup: func(w *world) { w.deploy("web", "aabbcc", "") }},
		"as even as it gets":     {setup: func(w *world) { w.deploy("web", "abbcc", "") }},
		"0,3,3":                  {setup: func(w *world) { w.deploy("web", "bbbccc", "") }, moves: "b>a, c>a"},
		"0,3,3 of single pods":   {setup: singles("bbbccc"), moves: "b>a, c>a"},
		"0,0,6":                  {setup: singles("cccccc"), moves: "c>a, c>b, c>a, c>b"},
		"0,1,1":                  {setup: singles("bc")},
		"even nodes, uneven app": {setup: func(w *world) { singles("aacc")(w); w.deploy("web", "bb", "") }, moves: "b>a, a>b"},
		"a small machine":        {setup: func(w *world) { singles("bbbccc")(w); nodeA(`status: {allocatable: {memory: 400Mi}}`)(w) }, moves: "b>a"},
		"cordoned":               {setup: web("", "", nodeA(`spec: {unschedulable: true}`))},
		"not ready":              {setup: web("", "", nodeA(`status: {conditions: []}`))},
		"Jobs":                   {setup: owned("Job")},
		"DaemonSets":             {setup: owned("DaemonSet")},
		"bare pods":              {setup: owned(""), stays: "only pods of Deployments and StatefulSets"},

		"Recreate":    {setup: web("", recreate), moves: "b>a stops"},
		"maxSurge 0":  {setup: web("", `spec: {strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}}`), moves: "b>a stops"},
		"StatefulSet": {setup: func(w *world) { w.stateful("db", "bbc", "") }, moves: "b>a stops"},
		"a single one that stops": {moves: "b>a stops asked", setup: func(w *world) {
			w.stateful("db", "b", "")
			w.run("", "x", "bc", w.template("x", ""))
		}},
		"its own successor repels it": {moves: "b>a stops asked", setup: func(w *world) {
			w.deploy("db", "b", `affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [`+strings.Replace(toDB, "host", "zone", 1)+`]}}`)
			w.run("", "x", "bc", w.template("x", ""))
		}},
		"host port in the way": {stays: "a has a pod on host port 80", setup: web(`containers: [{image: app, ports: [{hostPort: 80}]}]`, "",
			db("a", `containers: [{ports: [{hostPort: 80}]}]`))},
		"no room":       {setup: web(`containers: [{image: app, resources: {requests: {cpu: 1}}}]`, ""), stays: "a has too little cpu"},
		"names a node":  {setup: web(`nodeName: b`, ""), stays: "names the node"},
		"own scheduler": {setup: web(`schedulerName: x`, ""), stays: "scheduler of its own"},

		"off":         {setup: web("", `metadata: {annotations: {rookery.io/rebalance: "off"}}`), stays: `is "off"`},
		"wrong value": {setup: web("", `metadata: {annotations: {rookery.io/rebalance: "never"}}`), stays: `is "never"`},
		"off on the pods": {stays: `is "off"`, setup: web("", `metadata: {annotations: {rookery.io/rebalance: "on"}}`, func(w *world) {
			w.Pods[0].Annotations, w.Pods[1].Annotations = map[string]string{Annotation: "off"}, map[string]string{Annotation: "off"}
		})},

		"not safe to evict": {stays: "safe-to-evict", setup: web("", "", func(w *world) {
			w.Pods[0].Annotations, w.Pods[1].Annotations = map[string]string{safeToEvict: "false"}, map[string]string{safeToEvict: "false"}
		})},

		"budget allows":       {setup: web("", "", budget(1)), moves: "b>a"},
		"budget refuses":      {setup: web("", "", budget(0)), stays: "allows no disruption"},
		"two budgets":         {setup: web("", "", budget(1), budget(1)), stays: "several"},
		"a replica not ready": {setup: web("", "", func(w *world) { w.Pods[2].Status = corev1.PodStatus{} }), stays: "not all replicas"},
		"not observed":        {setup: web("", `metadata: {generation: 1}`), stays: "being updated"},
		"paused":              {setup: web("", `spec: {paused: true}`), stays: "paused"},
		"canary":              {setup: web("", "", version(3, 1, &rollout.Mark{})), stays: "being updated"},
		"canary without pods": {setup: web("", "", version(3, 0, &rollout.Mark{})), stays: "being updated"},
		"blue is kept":        {setup: web("", "", version(1, 3, nil)), stays: "being updated"},
		"update is over":      {setup: web("", "", version(1, 0, nil)), moves: "b>a"},
		"update was undone":   {setup: web("", "", version(3, 0, &rollout.Mark{Undone: "errors"})), moves: "b>a"},
		"StatefulSet updates": {setup: func(w *world) { w.stateful("db", "bbc", "").Status.UpdatedReplicas = 1 }, stays: "being updated"},
		"autoscaler rests":    {setup: web("", "", autoscaler(3)), moves: "b>a"},
		"autoscaler scales":   {setup: web("", "", autoscaler(4)), stays: "hpa is changing"},

		"PreferNoSchedule": {setup: web("", "", nodeA(`spec: {taints: [{key: slow, effect: PreferNoSchedule}]}`)), stays: "a has the taint slow"},
		"prefers its node": {stays: "preferred node affinity", setup: web(`affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [
			{weight: 1, preference: {matchExpressions: [{key: host, operator: In, values: [b]}]}}]}}`, "")},
		"prefers a pod": {stays: "affinities between", setup: web(`affinity: {podAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [
			{weight: 1, podAffinityTerm: `+toDB+`}]}}`, "", db("b", ""))},
		"avoids a pod": {stays: "affinities between", setup: web(`affinity: {podAntiAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [
			{weight: 1, podAffinityTerm: `+toDB+`}]}}`, "", db("a", ""))},
		"another pod needs it": {stays: "affinities between", setup: web("", "",
			db("b", `affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [`+strings.Replace(toDB, "db", "web", 1)+`]}}`))},
		"soft spread": {stays: "topology spread", setup: web(`topologySpreadConstraints: [
			{maxSkew: 1, topologyKey: host, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: db}}}]`, "", db("a", ""))},

		"image may be pulled":   {setup: web(`containers: [{image: other}]`, ""), moves: "b>a"},
		"image is never pulled": {setup: web(`containers: [{image: other, imagePullPolicy: Never}]`, ""), stays: "does not have the image other"},
		"no stop without image": {setup: web(`containers: [{image: "app:2"}]`, recreate), stays: "does not have the image app:2"},
		"image was built here":  {setup: web("", recreate, nodeA(`status: {images: [{names: ["localhost/app:latest"]}]}`)), moves: "b>a stops"},

		"hostPath":              {setup: web(`volumes: [{name: dev, hostPath: {path: /dev}}]`, ""), stays: "hostPath"},
		"emptyDir":              {setup: web(emptyDir, ""), stays: "delete the files of its volume tmp"},
		"emptyDir in memory":    {setup: web(inMemory, ""), stays: "its volume tmp"},
		"ephemeral volume":      {setup: web(`volumes: [{name: tmp, ephemeral: {}}]`, ""), stays: "its volume tmp"},
		"Compose, with a tmpfs": {setup: web(inMemory, "", composed("", nil)), moves: "b>a"},
		"Compose, with a file":  {setup: web("", "", composed("/notes", nil)), stays: `outside volumes, such as "/notes"`},
		"Compose, no answer":    {setup: web("", "", composed("", errors.New("b is too old"))), stays: "b is too old"},
		"local volume":          {setup: database("local", ""), stays: "on this machine only"},
		"replicated volume":     {setup: database("replicated", "a"), moves: "b>a stops asked"},
		"live folder": {stays: "its live folder /data is on this machine", setup: func(w *world) {
			database("replicated", "a")(w)
			folder.Status{Peer: "b", Path: "/data", State: folder.Attached}.Set(w.Claims[0])
		}},
		"a volume in a restore": {setup: func(w *world) {
			database("replicated", "a")(w)
			w.Volumes[0].Annotations["rookery.io/volume-restore"] = "b/kept/1/"
		}, stays: "is being restored"},
		"a claim of two pods": {setup: func(w *world) { w.deploy("web", "bb", w.claim("data", "replicated", "a")) }, stays: "volumes move"},
		"rather no volume":    {setup: func(w *world) { w.stateful("a", "b", w.claim("data", "replicated", "a")); singles("bc")(w) }, moves: "b>a"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			c.setup(w)
			moves, stays := Plan(w.Facts, State{})
			var got []string
			for _, m := range moves {
				got = append(got, m.From+">"+m.To+map[bool]string{true: " stops"}[m.Stops != ""]+map[bool]string{true: " asked"}[m.Manual != ""])
			}
			if strings.Join(got, ", ") != c.moves {
				t.Errorf("moves %q, want %q; stays %v", got, c.moves, stays)
			}
			if (len(stays) == 0) != (c.stays == "") || len(stays) > 0 && !strings.Contains(stays[0].Why, c.stays) {
				t.Errorf("stays %v, want %q", stays, c.stays)
			}
			slices.Reverse(w.Pods)
			slices.Reverse(w.Nodes)
			if again, _ := Plan(w.Facts, State{}); fmt.Sprint(again) != fmt.Sprint(moves) {
				t.Errorf("in another order the plan is %v, not %v", again, moves)
			}
		})
	}
}
