package status

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestAClashOfPortsIsRedactedForItsNamespace(t *testing.T) {
	var c comparison
	for _, namespace := range []string{"shop", "bank"} {
		c.Pods = append(c.Pods, parse[corev1.Pod](`{metadata: {namespace: %s, name: agent},
			spec: {nodeName: a, containers: [{ports: [{hostPort: 9100, protocol: TCP}]}]}}`, namespace))
	}
	web := parse[corev1.Service](`{metadata: {namespace: shop, name: web}, spec: {clusterIP: 10.43.0.9, ports: [{port: 80, protocol: TCP}]}}`)
	publish(web, 9100)
	c.Services = []*corev1.Service{web}
	const want = "Service shop/web does not answer at 9100/tcp of a, a hostPort of a pod of another namespace; " +
		"9100/tcp of a, a hostPort of pod shop/agent"
	if got := c.publishedPorts(); len(got) != 1 || got[0].Redacted != want || !strings.Contains(got[0].What, "bank/agent") {
		t.Errorf("got %+v", got)
	}
}
