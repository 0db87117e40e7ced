package usage

import (
	"bytes"
	"fmt"
	"net/http"
)

// Exposition builds an answer in Prometheus' text format, for metrics that are read anew at each request.
// The zero value is empty.
type Exposition struct{ body bytes.Buffer }

// Metric adds a metric with all of its values. kind is counter or gauge; labels are names and
// values in turns, which need no escaping.
func (t *Exposition) Metric(name, help, kind string, values func(add func(value float64, labels ...string))) {
	fmt.Fprintf(&t.body, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, kind)
	values(func(value float64, labels ...string) {
		t.body.WriteString(name)
		separator := byte('{')
		for i := 0; i < len(labels); i += 2 {
			t.body.WriteByte(separator)
			fmt.Fprintf(&t.body, "%s=%q", labels[i], labels[i+1])
			separator = ','
		}
		if len(labels) > 0 {
			t.body.WriteByte('}')
		}
		fmt.Fprintf(&t.body, " %g\n", value)
	})
}

// Send answers a request with the metrics.
func (t *Exposition) Send(w http.ResponseWriter) error {
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	_, err := w.Write(t.body.Bytes())
	return err
}
