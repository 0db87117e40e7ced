package status

import (
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/folder"
)

// project is [site] as the project shop, whose one service has this name.
func project(service string) *Objects {
	o := site()
	o.ProjectNames = map[string]string{"shop": "shop"}
	o.Deployments[0].Labels = map[string]string{compose.ProjectLabel: "shop"}
	o.Deployments[0].Annotations = map[string]string{
		container.DescriptionAnnotation: `{"replicas": 1, "services": [{"service": "` + service + `"}]}`,
	}
	return o
}

func TestTroubleOfAProjectIsToldInItsWords(t *testing.T) {
	waits := func(reason string) func(*Objects) {
		return func(o *Objects) {
			s := &unready(o, time.Hour).Status.ContainerStatuses[0]
			s.Image, s.State.Waiting = "nginx:x", &corev1.ContainerStateWaiting{Reason: reason}
			s.RestartCount, s.LastTerminationState.Terminated = 4, &corev1.ContainerStateTerminated{ExitCode: 3}
		}
	}
	foreign := regexp.MustCompile(`(?i)deployment|\bpods?\b|claim|pvc|BackOff|web-1-x|a324e8560d`)
	for _, c := range []struct {
		name            string
		spoil           func(*Objects)
		what, do        string
		service, folder string
	}{
		{"my_web", waits("CrashLoopBackOff"), "service shop/my_web has 0 of 1 containers ready: container web exits with code 3",
			"`rookery compose -p shop logs my_web`", "my_web", ""},
		{"web", waits("ImagePullBackOff"), "the image nginx:x cannot be pulled", "`rookery compose up -d`", "web", ""},
		{"web", func(o *Objects) { o.Alive = func(peer string) bool { return peer != "a" }; unready(o, time.Hour) },
			"containers ready: its peer a does not answer", "`rookery compose -p shop ps -a web`", "web", ""},
		{"web", func(o *Objects) {
			o.Claims = append(o.Claims, folderClaim())
			unready(o, time.Hour).Status.ContainerStatuses[0].State.Waiting = &corev1.ContainerStateWaiting{
				Reason: "CreateContainerError", Message: `volume "data-a324e8560d": no room`}
		}, `volume "./data": no room`, "`rookery compose -p shop logs web`", "web", ""},
		{"x; reboot", waits("CrashLoopBackOff"), "service shop/web ", "logs web`", "web", ""},
		{"web", func(o *Objects) {
			claim := folderClaim()
			folder.Status{Peer: "a", Path: "/shop/data", State: folder.Orphaned}.Set(claim)
			o.Claims = append(o.Claims, claim)
			o.Pods[0].Spec.Volumes = []corev1.Volume{*parse[corev1.Volume](`{persistentVolumeClaim: {claimName: %s}}`, claim.Name)}
		}, "folder shop/./data is disconnected from /shop/data", "--folders=live", "", "./data"},
	} {
		o := project(c.name)
		c.spoil(o)
		all := o.Problems()
		if o.Refer(all); len(all) != 1 {
			t.Errorf("%s: got %+v", c.what, all)
		} else if p := all[0]; !strings.Contains(p.What, c.what) || !strings.Contains(p.Do, c.do) ||
			foreign.MatchString(p.What+p.Do) || p.Project != "shop" || p.Service != c.service || p.Folder != c.folder {
			t.Errorf("%s: got %+v", c.what, p)
		}
	}
}

func folderClaim() *corev1.PersistentVolumeClaim {
	return parse[corev1.PersistentVolumeClaim](`{metadata: {namespace: shop, name: data-a324e8560d,
  labels: {compose.rookery.io/claim: directory}, annotations: {compose.rookery.io/source: data}}, status: {phase: Bound}}`)
}
