package spec

import (
	"fmt"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/runtime"
)

// podWith has one container, "a", with these fields in YAML's flow style and these options.
func podWith(t *testing.T, fields, options string) (*v1.Pod, podoptions.Options, *v1.Container) {
	pod := podOf(t, "containers: [{name: a, "+fields+"}]")
	parsed, err := podoptions.Of(map[string]string{podoptions.Annotation: `{"containers":{"a":{` + options + `}}}`})
	if err != nil {
		t.Fatal(err)
	}
	return pod, parsed, &pod.Spec.Containers[0]
}

func TestContainerOptions(t *testing.T) {
	const docker = `"docker":true,"rawSockets":true`
	api := &v1.Service{Spec: v1.ServiceSpec{ClusterIP: "10.43.0.1", Ports: []v1.ServicePort{{Port: 443}}}}
	api.Namespace, api.Name = "default", "kubernetes"
	for _, tt := range []struct {
		fields, options string
		image           runtime.Image
		want            []string // in the spec as %+v prints it, or in the error
	}{
		{want: []string{"KUBERNETES_PORT", "CapAdd:[]", "UnsetEnv:[]", "KeepPasswd:false"}},
		{options: docker, want: []string{" Env:[]", "CapAdd:[AUDIT_WRITE MKNOD NET_RAW]", "UnsetEnv:[container TERM]"}},
		{options: docker, want: []string{"Target:/dev/shm", "size=67108864"}},
		{options: docker, fields: "tty: true", image: runtime.Image{Env: []string{"container=oci"}}, want: []string{"UnsetEnv:[]"}},
		{options: docker, image: runtime.Image{User: "www"}, want: []string{"CapAdd:[]", "ImageGroups:true"}},
		{options: docker + `,"user":"root:adm"`, image: runtime.Image{User: "www"},
			want: []string{"User:root:adm", "CapAdd:[AUDIT_WRITE MKNOD NET_RAW]", "ImageGroups:false"}},
		{options: docker, fields: "securityContext: {capabilities: {drop: [ALL]}}", want: []string{"CapAdd:[]"}},
		{options: docker, fields: "securityContext: {capabilities: {drop: [net_raw]}}", want: []string{"CapAdd:[AUDIT_WRITE MKNOD]"}},
		{options: `"user":"0"`, fields: "securityContext: {runAsNonRoot: true}", image: runtime.Image{User: "5"},
			want: []string{"will run as root"}},
		{options: `"user":"root"`, fields: "securityContext: {runAsUser: 5}", want: []string{"User:5 "}},
		{options: `"noEntrypoint":true`, image: runtime.Image{Cmd: []string{"sh"}}, want: []string{"Command:[sh] Args:[]"}},
		{options: `"noEntrypoint":true`, fields: "args: [id]", want: []string{"Command:[id] Args:[]"}},
		{options: `"noEntrypoint":true`, want: []string{"nothing to run"}},
		{options: `"wholeLog":true`, want: []string{"LogMaxBytes:1125899906842624"}},
		{options: `"shmSize":9`, want: []string{"Target:/dev/shm", "Data:[mode=1777 size=9]"}},
		{options: `"shmSize":9,"tmpfs":{"/dev/shm":"size=1,size=2"}`, want: []string{"Data:[size=2]}]"}},
		{options: `"devices":[{"path":"/dev/dri"}]`, want: []string{"{Source:/dev/dri Target:/dev/dri Permissions:rwm}"}},
	} {
		pod, options, c := podWith(t, tt.fields, tt.options)
		out, err := Container(pod, c, Input{Image: tt.image, Info: PodInfo{Options: options, Services: []*v1.Service{api}}}, objects{})
		have := fmt.Sprintf("%+v %v", out, err)
		for _, want := range tt.want {
			if !strings.Contains(have, want) {
				t.Errorf("%s, %s: %q is missing in %s", tt.fields, tt.options, want, have)
			}
		}
	}
}

func TestInvalidOptionsAreRefused(t *testing.T) {
	pod, options, _ := podWith(t, "", `"umask":"9"`)
	if have := strings.Join(Refused(pod, options), "; "); !strings.Contains(have, "octal") {
		t.Errorf("refused for %q", have)
	}
}

func TestExecOptions(t *testing.T) {
	command := podoptions.Exec{User: "root", WorkDir: "/tmp"}.Command([]string{"id"})
	pod, options, c := podWith(t, "", "")
	if _, err := Exec(pod, options, c, command); err == nil {
		t.Error("a container without the option docker lets a command choose its user")
	}
	pod, options, c = podWith(t, "", `"docker":true,"groups":["video"]`)
	pod.Spec.SecurityContext = &v1.PodSecurityContext{RunAsNonRoot: new(true), FSGroup: new(int64(7))}
	out, err := Exec(pod, options, c, command)
	if have := fmt.Sprint(out.Command, out.WorkDir, out.User); err != nil || have != "[id]/tmp&{root [video 7] true}" {
		t.Errorf("%s, %v", have, err)
	}
}
