package translate

import (
	"fmt"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/control/rollout"
)

func TestUpdateStrategies(t *testing.T) {
	rolling := func(surge, unavailable string) string {
		return "{type: RollingUpdate, rollingUpdate: {maxSurge: " + surge + ", maxUnavailable: " + unavailable + "}}"
	}
	for _, c := range [][3]string{
		{"", "{type: Recreate}", `0, "", ""`},
		{"scale: 3", rolling("0", "1"), `0, "", ""`},
		{"deploy: {replicas: 3, update_config: {parallelism: 0}}", "{type: Recreate}", `0, "", ""`},
		{"deploy: {replicas: 3, update_config: {parallelism: 2, delay: 1500ms}}", rolling("0", "2"), `2, "", ""`},
		{"deploy: {update_config: {order: start-first, failure_action: rollback}}", rolling("1", "0"), `5, auto, ""`},
		{"x-rookery: {update: blue-green}", rolling("1", "0"), `0, "", blue-green`},
	} {
		o := translated(t, serviceWith(c[0]))
		o.wantQuiet()
		d := objectOf[*appsv1.Deployment](o, "web")
		got := []any{d.Spec.Strategy, d.Spec.MinReadySeconds,
			d.Annotations[rollout.UndoAnnotation], d.Annotations[rollout.UpdateAnnotation]}
		wantYAML(t, c[0], got, "["+c[1]+", "+c[2]+"]")
	}
	o := translated(t, serviceWith("x-rookery: {update: blue-green}, volumes: [data:/data]")+"volumes: {data: {}}")
	o.wantFinding(compose.Refusal, "services.web.x-rookery.update", "one machine at a time")
}

func TestJobsRetryAsRestartSays(t *testing.T) {
	for keys, want := range map[string]string{
		"deploy: {mode: replicated-job}":                                                    "[Never, 0, true]",
		"deploy: {mode: replicated-job, replicas: 2}, restart: 'on-failure:3'":              "[Never, 6, true]",
		"deploy: {mode: replicated-job}, restart: on-failure":                               "[OnFailure, 2147483647, false]",
		"deploy: {mode: replicated-job, restart_policy: {condition: any, max_attempts: 2}}": "[Never, 2, true]",
	} {
		spec := objectOf[*batchv1.Job](translated(t, serviceWith(keys)), "web").Spec
		wantYAML(t, keys, []any{spec.Template.Spec.RestartPolicy, spec.BackoffLimit, spec.PodFailurePolicy != nil}, want)
	}
}

func TestPodsThatShareVolumesHaveTheConstraintsOfAll(t *testing.T) {
	const file = `
services:
  first: {image: a, volumes: [xx:/x], deploy: {placement: {constraints: [node.hostname == B, node.labels.disk==ssd]}}}
  last: {image: a, volumes: [yy:/y], platform: linux/x86_64, deploy: {placement: {constraints: [%s]}}}
  middle: {image: a, volumes: [xx:/x, yy:/y]}
  other: {image: a, volumes: [zz:/z]}
volumes: {xx: {}, yy: {}, zz: {}}`
	o := translated(t, fmt.Sprintf(file, "node.labels.site != attic"))
	o.wantQuiet()
	for _, name := range []string{"first", "middle", "last"} {
		wantYAML(t, name, o.template(name).Spec.Affinity, `
nodeAffinity:
  requiredDuringSchedulingIgnoredDuringExecution:
    nodeSelectorTerms:
    - matchExpressions:
      - {key: kubernetes.io/hostname, operator: In, values: [b]}
      - {key: disk, operator: In, values: [ssd]}
      - {key: kubernetes.io/arch, operator: In, values: [amd64]}
      - {key: site, operator: NotIn, values: [attic]}`)
	}
	wantYAML(t, "other", o.template("other").Spec.Affinity, "null")
	for _, constraint := range []string{
		"node.hostname == c", "node.hostname != b", "node.labels.disk == hdd", "node.labels.disk != ssd",
	} {
		o := translated(t, fmt.Sprintf(file, constraint))
		o.wantFinding(compose.Refusal, "services.last.deploy.placement.constraints", "first, last, middle share volumes")
	}
}

func TestSpreadAndReplicasPerPeer(t *testing.T) {
	o := translated(t, serviceWith("deploy: {replicas: 4, placement: {max_replicas_per_node: 2, "+
		"preferences: [{spread: node.labels.room}]}}"))
	o.wantQuiet()
	var got []string
	for _, c := range o.template("web").Spec.TopologySpreadConstraints {
		got = append(got, fmt.Sprint(c.TopologyKey, " ", c.WhenUnsatisfiable, " ", c.MaxSkew, " ", c.MinDomains != nil))
	}
	wantYAML(t, "constraints", got, `[room ScheduleAnyway 1 false, kubernetes.io/hostname DoNotSchedule 2 true,
  kubernetes.io/hostname ScheduleAnyway 1 false]`)
}

func TestPlanSaysWhereAPathIsCreated(t *testing.T) {
	project := loaded(t, serviceWith(`volumes: ["/srv/new:/data"]`))
	plan := Translate(project, compose.Site{Peers: []string{"a", "b"}, Local: "b"})
	wantYAML(t, "creates", plan.Creates, `{/srv/new: b}`)
}
