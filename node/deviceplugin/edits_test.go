package deviceplugin

import (
	"fmt"
	"path"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	api "k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/node/mounts"
	"github.com/rundigitalplatform/rookery/runtime"
)

func TestEdits(t *testing.T) {
	for answer, want := range map[string]string{
		`{envs: {OWN: plugin, B: b}}`:                                                            "[{OWN pod} {B b}]",
		`{devices: [{host_path: /dev/a}, {host_path: /dev/a}]}`:                                  "[{/dev/a /dev/a rwm}]",
		`{devices: [{host_path: /dev/a, container_path: /dev/b, permissions: r}]}`:               "[{/dev/a /dev/b r}]",
		`{mounts: [{host_path: /own}, {host_path: /a, read_only: true}]}`:                        "[{/pod /own/ false false } {/a /a true",
		`{mounts: [{host_path: /var/lib/kubelet/device-plugins/a}]}`:                             "{/d/device-plugins/a /var/lib/kubelet/",
		`{cdi_devices: [{name: a.com/b=0}], annotations: {cdi.k8s.io/x: "a.com/b=0,a.com/b=1"}}`: "[a.com/b=0 a.com/b=1] map[cdi",
		``:                                  "no container",
		`{devices: [{host_path: a}]}`:       "must be absolute",
		`{mounts: [{container_path: /a}]}`:  "not an absolute path",
		`{cdi_devices: [{name: /dev/sda}]}`: "not a CDI name",
	} {
		r := &api.AllocateResponse{}
		must(t, yaml.UnmarshalStrict([]byte("["+answer+"]"), &r.ContainerResponses))
		c := runtime.ContainerSpec{
			Env: []runtime.EnvVar{{Name: "OWN", Value: "pod"}}, Mounts: []runtime.Mount{{Source: "/pod", Target: "/own/"}},
		}
		edits, err := editsOf(r, "/d")
		edits.Apply(&c)
		has(t, fmt.Sprint(c.Env, c.SharedDevices, c.Mounts, c.CDIDevices, c.Annotations, err), want)
	}
}

func TestRedirect(t *testing.T) {
	for _, c := range []struct{ below, mount, want string }{
		{"/device-plugins/", "", "/d/device-plugins:/m"},
		{"/device-plugins/kubelet.sock", "", "/d/device-plugins/kubelet.sock:/m"},
		{"/plugins_registry", "", "/d/plugins_registry:/m"},
		{"", "subPath: device-plugins", "/d/device-plugins:/m"},
		{"", "", "/var/lib/kubelet:/m /d/device-plugins:/m/device-plugins /d/plugins_registry:/m/plugins_registry " +
			"/d/plugins:/m/plugins"},
		{"/plugins/a.com", "", "/d/plugins/a.com:/m"},
		{"", "readOnly: true", ""},
		{"", "mountPropagation: Bidirectional", ""},
		{"/seccomp", "", ""},
		{"/device-plugins2", "", ""},
	} {
		pod := &v1.Pod{}
		must(t, yaml.UnmarshalStrict(fmt.Appendf(nil, `{volumes: [{name: v, hostPath: {path: /var/lib/kubelet%s}}],
  containers: [{volumeMounts: [{name: v, mountPath: /m, %s}]}]}`, c.below, c.mount), &pod.Spec))
		var got []string
		if out := Dir("/d").Redirect(pod); out != pod {
			for _, m := range out.Spec.Containers[0].VolumeMounts {
				got = append(got, path.Join(mounts.Find(out, m.Name).HostPath.Path, m.SubPath)+":"+m.MountPath)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
