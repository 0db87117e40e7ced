package monitor

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

func descriptions() (count, since *prometheus.Desc) {
	return prometheus.NewDesc("rookery_problems", "Problems of the site that are not pending.", []string{"severity"}, nil),
		prometheus.NewDesc("rookery_problem_start_time_seconds", "When a problem of the site began.", []string{"id", "severity"}, nil)
}

// Describe implements prometheus.Collector.
func (m *Monitor) Describe(out chan<- *prometheus.Desc) {
	count, since := descriptions()
	out <- count
	out <- since
}

// Collect implements prometheus.Collector. Before the first verdict there are no values: 0 would say that all is well.
func (m *Monitor) Collect(out chan<- prometheus.Metric) {
	current, _ := m.verdicts()
	if current.Judge == "" {
		return
	}
	count, since := descriptions()
	counts := map[string]float64{adminwire.Critical: 0, adminwire.Warning: 0, adminwire.Remark: 0}
	for _, p := range current.Problems {
		if !p.Pending && p.Ended.IsZero() {
			counts[p.Severity]++
			out <- prometheus.MustNewConstMetric(since, prometheus.GaugeValue, float64(p.Since.Unix()), p.ID, p.Severity)
		}
	}
	for severity, n := range counts {
		out <- prometheus.MustNewConstMetric(count, prometheus.GaugeValue, n, severity)
	}
}
