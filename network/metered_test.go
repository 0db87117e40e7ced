package network

import (
	"errors"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"sigs.k8s.io/knftables"
)

func TestOnlyRulesThatAreTakenAreTimed(t *testing.T) {
	m, registry := NewMetered(nil), prometheus.NewRegistry()
	registry.MustRegister(m.seconds, m.failed)
	for _, want := range []error{nil, nil, errors.New("refused")} {
		if err := m.measure(knftables.IPv4Family, "services", func() error { return want }); !errors.Is(err, want) {
			t.Errorf("%v, want %v", err, want)
		}
	}
	all, err := registry.Gather() // sorted by name
	if err != nil || len(all) != 2 {
		t.Fatal(all, err)
	}
	failed, timed := all[0].Metric[0].GetCounter().GetValue(), all[1].Metric[0].GetHistogram().GetSampleCount()
	if failed != 1 || timed != 2 {
		t.Errorf("%v failed and %d were timed, want 1 and 2", failed, timed)
	}
}
