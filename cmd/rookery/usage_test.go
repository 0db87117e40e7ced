package main

import (
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

func TestUsageIsPrinted(t *testing.T) {
	f := func(v float32) *float32 { return &v }
	u := adminapi.Usage{Workloads: []adminapi.Series{{
		Kind: "Deployment", Namespace: "shop", Name: "web",
		CPU:    &adminapi.Metric{Now: f(0.25), Mean: 0.1, Peak: 1.5, Values: []*float32{nil, f(0), f(0.5), f(1)}},
		Memory: &adminapi.Metric{Mean: 64 << 20, Peak: 1536 << 20, Values: []*float32{f(0), nil, nil, nil}},
	}}}
	const want = `NAMESPACE  WORKLOAD                NOW   MEAN   PEAK    OF  LAST 6H
shop       deployment/web  cpu     250m  100m   1500m   -   ·▁▅█
                           memory  -     64MiB  1.5GiB  -   ▁···
`
	var b strings.Builder
	if err := printUsage(&b, u, adminapi.UsageQuery{Of: adminapi.UsageOfWorkloads, Since: 6 * time.Hour}); err != nil || b.String() != want {
		t.Errorf("%v\n%s", err, &b)
	}
}

func TestACrashIsPrintedAsText(t *testing.T) {
	const escape = "\x1b[2J\r\u009b"
	c := adminapi.Crash{Kind: escape, Workload: escape, Image: escape, Message: escape, LogError: escape, Log: "one" + escape + "\r\n\ttwo\n"}
	var b strings.Builder
	if err := printCrash(&b, []adminapi.Crash{c, c}, time.Now()); err != nil || strings.ContainsAny(b.String(), "\x1b\r\u009b") ||
		!strings.Contains(b.String(), "\none\\x1b[2J \\u009b\n    two\n") {
		t.Errorf("%v\n%q", err, &b)
	}
}
