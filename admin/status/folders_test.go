package status

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume"
)

func TestAdviceOnLiveFolders(t *testing.T) {
	for _, c := range []struct {
		home, accept, want string
		age                time.Duration
		saved              bool
	}{
		{home: "h1", want: "remark backup/folders"},
		{home: "h1", age: 25 * time.Hour, want: "warning backup/folders"},
		{home: "h1", age: 25 * time.Hour, saved: true},
		{home: "h2", age: 25 * time.Hour, accept: "true"},
		{home: "h2", saved: true, want: "remark claim/shop/data/remote"},
	} {
		claim, pv, node := &corev1.PersistentVolumeClaim{}, &corev1.PersistentVolume{}, &corev1.Node{}
		claim.Namespace, claim.Name, node.Name = "shop", "data", "h1"
		claim.Labels = map[string]string{alias.KindLabel: alias.Directory}
		claim.Annotations, pv.Annotations = map[string]string{acceptAnnotation: c.accept}, map[string]string{volume.HomeAnnotation: c.home}
		folder.Status{Peer: "h1", Path: "/shop/data", State: folder.Attached}.Set(claim)
		pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{
			Driver: volume.Driver, VolumeHandle: "v", VolumeAttributes: map[string]string{"kind": "replicated"},
		}
		site := comparison{Objects: Objects{
			Now: time.Time{}.Add(c.age), Alive: func(string) bool { return true }, BacksUpVolumes: func() bool { return c.saved },
			Claims: []*corev1.PersistentVolumeClaim{claim}, Volumes: []*corev1.PersistentVolume{pv}, Nodes: []*corev1.Node{node},
		}}
		var got []string
		for _, p := range append(site.unsavedFolders(), site.remoteFolders()...) {
			got = append(got, p.Severity, p.ID)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
