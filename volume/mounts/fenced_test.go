package mounts

import (
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/volume"
)

func TestWhichFoldersNeedTheLease(t *testing.T) {
	fenced, free := &v1.Pod{}, &v1.Pod{}
	for name, tt := range map[string]struct {
		copies  []string
		pods    []*v1.Pod
		standIn *v1.Pod
		want    bool
	}{
		"a single peer":                  {nil, []*v1.Pod{free}, free, false},
		"one of its pods is fenced":      {nil, []*v1.Pod{free, fenced}, fenced, true},
		"its pod is tied to the peer":    {[]string{"h2"}, []*v1.Pod{free}, fenced, false},
		"stopped, with a copy":           {[]string{"h2"}, nil, fenced, true},
		"stopped, without a copy":        {nil, nil, fenced, false},
		"stopped, and without failovers": {[]string{"h2"}, nil, free, false},
	} {
		pv := &v1.PersistentVolume{}
		pv.Annotations = map[string]string{volume.CopiesAnnotation: strings.Join(tt.copies, ",")}
		if got := isFenced(pv, tt.pods, tt.standIn, func(pod *v1.Pod) bool { return pod == fenced }); got != tt.want {
			t.Errorf("%s: %t, want %t", name, got, tt.want)
		}
	}
}
