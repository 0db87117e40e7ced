package scheduler

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	fwk "k8s.io/kube-scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler/framework"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	rules "github.com/rundigitalplatform/rookery/node/placement"
)

func podAt(name, node, lan string) *corev1.Pod {
	annotations := map[string]string{podoptions.Annotation: `{"lans": [{"interface": "eth0", ` + lan + `}]}`}
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: "home", Annotations: annotations}, Spec: corev1.PodSpec{NodeName: node},
	}
}

func nodeWith(devices string, pods ...*corev1.Pod) *framework.NodeInfo {
	info := framework.NewNodeInfo(pods...)
	info.SetNode(&corev1.Node{ObjectMeta: metav1.ObjectMeta{
		Name: "h1", Annotations: map[string]string{podoptions.LANDevicesAnnotation: devices},
	}})
	return info
}

func TestAPodGoesToAPeerOfItsLAN(t *testing.T) {
	const home, iot = `"addresses": ["192.168.1.53/24"]`, `"addresses": ["10.20.0.5/24"], "parent": "eth0.20"`
	for _, tt := range []struct {
		lan, devices, refusal string
		score                 int64
	}{
		{home, `{"devices": [{"name": "end0", "subnets": ["192.168.1.0/24"]}]}`, "", fwk.MaxScore},
		{home, `{"devices": [{"name": "wlan0", "subnets": ["192.168.1.0/24"], "wireless": true}]}`, "", 0},
		{home, `{"devices": [{"name": "eth0", "subnets": ["192.168.2.0/24"]}]}`, "is not on the LAN 192.168.1.0/24", 0},
		{home, `{"withheld": true}`, "", fwk.MaxScore},
		{home, ``, "has not reported", 0},
		{iot, `{"devices": [{"name": "eth0", "subnets": ["192.168.1.0/24"]}]}`, "", fwk.MaxScore},
		{iot, `{"devices": [{"name": "iot", "subnets": ["10.20.0.0/24"]}]}`, "", fwk.MaxScore},
		{iot, `{"devices": [{"name": "end0"}]}`, "has no connected device eth0", 0},
	} {
		pod, node := podAt("dns", "", tt.lan), nodeWith(tt.devices)
		got := lan{}.Filter(t.Context(), nil, pod, node)
		if got.IsSuccess() != (tt.refusal == "") || !strings.Contains(got.Message(), tt.refusal) {
			t.Errorf("%s on %s: %v", tt.lan, tt.devices, got)
		}
		if err := rules.Suits(pod, node.Node()); (err == nil) != got.IsSuccess() {
			t.Errorf("%s on %s: placement disagrees: %v", tt.lan, tt.devices, err)
		}
		if score, _ := (lan{}).Score(t.Context(), nil, pod, node); got.IsSuccess() && score != tt.score {
			t.Errorf("%s on %s has the score %d", tt.lan, tt.devices, score)
		}
	}
}

func TestAnAddressBelongsToOnePod(t *testing.T) {
	leaving := podAt("old", "h1", `"addresses": ["192.168.1.53/24", "fd00::53/64"]`)
	leaving.DeletionTimestamp = new(metav1.Now())
	nodes := []fwk.NodeInfo{nodeWith(""), nodeWith("", leaving)}
	for address, refusal := range map[string]string{
		"192.168.1.53/16": "pod home/old on h1 has the address 192.168.1.53",
		"fd00::53/64":     "pod home/old on h1 has the address fd00::53",
		"192.168.1.54/24": "",
	} {
		if _, got := (lan{}).PreFilter(t.Context(), nil, podAt("new", "", `"addresses": ["`+address+`"]`), nodes); got.Message() != refusal {
			t.Errorf("%s: %v", address, got)
		}
	}
}
