package translate

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// serviceWith is a file with the service web, which has an image and these keys in flow style.
func serviceWith(keys string) string { return "services: {web: {image: web, " + keys + "}}\n" }

// wantYAML fails unless the value is written as the same data as the text.
func wantYAML(t *testing.T, what string, value any, text string) {
	t.Helper()
	var got, want any
	written, err := yaml.Marshal(value)
	if err == nil {
		err = yaml.Unmarshal(written, &got)
	}
	if err == nil {
		err = yaml.Unmarshal([]byte(text), &want)
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got\n%swant %s (error: %v)", what, written, text, err)
	}
}

func TestLabelsOfNames(t *testing.T) {
	long := strings.Repeat("a", 70)
	names := []string{"db", "my_app", "my-app", "My.App", "_", "__", "Web_1", long, long + "b"}
	distinct, seen := distinctLabels(names), map[string]bool{}
	for _, name := range names {
		for kind, label := range []string{distinct[name], stableLabel(name), suffixed(distinct[name], "env-0123456789")} {
			if problems := validation.IsDNS1123Label(label); len(problems) > 0 || seen[fmt.Sprint(kind, label)] {
				t.Errorf("%q gives %q, which is taken or invalid: %v", name, label, problems)
			}
			seen[fmt.Sprint(kind, label)] = true
		}
	}
	// Claims have these names, so they must never change.
	got := []string{distinct["my-app"], distinct["Web_1"], Namespace("my_app"), stableLabel("db"), stableLabel("my_app")}
	if want := []string{"my-app", "web-1", "my-app", "db", "my-app-b1c6361221"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestExtensionIsStrictAndTakesOtherSpellings(t *testing.T) {
	type fields struct {
		Size  string   `json:"size"`
		Port  int32    `json:"port"`
		Local *bool    `json:"local"`
		Hosts []string `json:"hosts"`
	}
	read := func(text string) (fields, outcome) {
		var got fields
		tr := &translation{plan: &compose.Plan{}}
		tr.extension("services.web", loaded(t, serviceWith("x-rookery: "+text)).Services["web"].Extensions, &got)
		return got, outcome{tr.plan, t}
	}
	got, o := read(`{size: 5, port: "80", local: "true", hosts: a.lan}`)
	o.wantQuiet()
	wantYAML(t, "fields", got, `{size: "5", port: 80, local: true, hosts: [a.lan]}`)
	_, o = read(`{prot: 80, colour: red, port: http, hosts: [{}]}`)
	o.wantFinding(compose.Refusal, "services.web.x-rookery.prot", `did you mean "port"?`)
	o.wantFinding(compose.Refusal, "services.web.x-rookery.colour", "hosts, local, port, size")
	o.wantFinding(compose.Refusal, "services.web.x-rookery.port", "whole number")
	o.wantFinding(compose.Refusal, "services.web.x-rookery.hosts", "a list")
	_, o = read("blue-green")
	o.wantFinding(compose.Refusal, "services.web.x-rookery", "mapping")
}

func TestServicesBecomeWorkloadsInOrder(t *testing.T) {
	o := translated(t, `
services:
  app: {image: a, depends_on: {migrate: {condition: service_completed_successfully}}}
  migrate: {image: a, depends_on: [the_db]}
  the_db: {image: a}
  agent: {image: a, deploy: {mode: global}}
  batch: {image: a, deploy: {mode: replicated-job}}
  seed: {image: a}
  test: {image: a, profiles: [test], depends_on: {seed: {condition: service_completed_successfully}}}
  torrent: {image: a, network_mode: "service:vpn"}
  ui: {image: a, network_mode: "service:torrent"}
  probe: {image: a, network_mode: "container:tunnel"}
  vpn: {image: a, container_name: tunnel}
  debug: {image: a, pid: "service:the_db"}
`)
	o.wantQuiet()
	var got []string
	for _, s := range o.Services {
		got = append(got, s.Kind+" "+s.Workload+" "+s.Container)
	}
	want := []string{
		"DaemonSet agent agent", "Deployment the-db the-db", "Deployment the-db debug", "Job migrate migrate",
		"Deployment app app", "Job batch batch", "Job seed seed",
		"Deployment vpn vpn", "Deployment vpn probe", "Deployment vpn torrent", "Deployment vpn ui",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	if spec := o.template("app").Spec; *spec.EnableServiceLinks || *spec.AutomountServiceAccountToken {
		t.Error("a pod has service links or a token")
	}
}

func TestEntrypointAndCommand(t *testing.T) {
	for keys, want := range map[string]string{
		`command: "a 'b c'"`:                   `[null, [a, b c], false]`,
		`entrypoint: e`:                        `[[e], null, false]`,
		`entrypoint: [e], command: [a]`:        `[[e], [a], false]`,
		`entrypoint: [], command: [a, b]`:      `[[a, b], null, false]`,
		`entrypoint: [""], command: a`:         `[[a], null, false]`,
		`entrypoint: ""`:                       `[null, null, true]`,
		`command: []`:                          `[null, null, false]`,
		`command: ["$$(HOME)", "$$$$", "$$é"]`: `[null, ["$$(HOME)", "$$$$", "$$é"], false]`,
	} {
		o := translated(t, serviceWith(keys))
		c := o.container("web")
		wantYAML(t, keys, []any{c.Command, c.Args, o.options("web").Container("web").NoEntrypoint}, want)
	}
}

func TestSecretVariablesAreInASecretNamedByItsContent(t *testing.T) {
	const keys = `environment: {TZ: UTC, TEXT: "$$(TZ)", UNSET: null, EMPTY_KEY: "", DB_PASSWORD: "%s", "a[key]": b,
  URL: "postgres://u:p@db/x", SITE: "http://db:80/me", CONNECTION: "Server=db;Password=p"}`
	o := translated(t, serviceWith(fmt.Sprintf(keys, "$$(x)")))
	secrets := objectsOf[*v1.Secret](o)
	if len(secrets) != 1 || !*secrets[0].Immutable {
		t.Fatalf("the Secrets are %v", secrets)
	}
	got := map[string]string{}
	for _, variable := range o.container("web").Env {
		got[variable.Name] = variable.Value
		if from := variable.ValueFrom; from != nil && from.SecretKeyRef.Name == secrets[0].Name {
			got[variable.Name] = "secret " + string(secrets[0].Data[from.SecretKeyRef.Key])
		}
	}
	wantYAML(t, "environment", got, `{TZ: UTC, TEXT: "$$(TZ)", EMPTY_KEY: "", DB_PASSWORD: "secret $(x)", "a[key]": secret b,
  URL: "secret postgres://u:p@db/x", SITE: "http://db:80/me", CONNECTION: "secret Server=db;Password=p"}`)
	if other := objectsOf[*v1.Secret](translated(t, serviceWith(fmt.Sprintf(keys, "y")))); other[0].Name == secrets[0].Name {
		t.Error("another password gives the same name")
	}
	if env := translated(t, serviceWith("env_file: e"), "e", "A=1").container("web").Env; env[0].ValueFrom == nil {
		t.Errorf("a variable of an env_file is plain: %v", env)
	}
}

func TestALimitReservesNothing(t *testing.T) {
	for keys, want := range map[string]string{
		"cpus: 0.1, mem_limit: 1g":            `{limits: {cpu: 100m, memory: 1Gi}, requests: {cpu: "0", memory: "0"}}`,
		"cpu_quota: 25000, cpu_period: 50000": `{limits: {cpu: 500m}, requests: {cpu: "0"}}`,
		"cpu_quota: -1, mem_reservation: 64m": `{requests: {memory: 64Mi}}`,
		"deploy: {resources: {limits: {cpus: 2, memory: 1G}, reservations: {cpus: '0.25', memory: 20M, generic_resources: " +
			"[{discrete_resource_spec: {kind: example.com/tuner, value: 2}}]}}}": `{
				limits: {cpu: "2", memory: 1Gi, example.com/tuner: "2"}, requests: {cpu: 250m, memory: 20Mi, example.com/tuner: "2"}}`,
	} {
		wantYAML(t, keys, translated(t, serviceWith(keys)).container("web").Resources, want)
	}
}

func TestHostnames(t *testing.T) {
	for keys, want := range map[string]string{
		"":                   `[web, null]`,
		"scale: 2":           `["", null]`,
		"network_mode: host": `["", null]`,
		"hostname: mail":     `[mail, null]`,
		"hostname: pi.hole":  `["", pi.hole]`,
	} {
		spec := translated(t, serviceWith(keys)).template("web").Spec
		wantYAML(t, keys, []any{spec.Hostname, spec.HostnameOverride}, want)
	}
	if name := translated(t, serviceWith("hostname: My_NAS")).options("web").Hostname; name != "My_NAS" {
		t.Errorf("the option hostname is %q", name)
	}
}

func TestANewImageChangesTheTemplate(t *testing.T) {
	site := threePeers()
	site.Images = map[string]compose.Image{"web": {Reference: "docker.io/library/web:latest", ID: "1d"}}
	o := translatedAt(t, site, serviceWith(""))
	c := o.container("web")
	got := []any{c.Image, c.ImagePullPolicy, o.template("web").Annotations[compose.ImagesAnnotation]}
	wantYAML(t, "image", got, `["docker.io/library/web:latest", IfNotPresent, web=1d]`)
}

func TestLabelsBecomeAnnotations(t *testing.T) {
	annotations := translated(t, `
services:
  web: {image: a, labels: {com.example.Team: shop, "widget[0]": x}, annotations: {rookery.io/rebalance: "off"}}
  side: {image: a, network_mode: "service:web", labels: {com.example.Team: ops}}
`).template("web").Annotations
	got := []string{annotations["com.example.Team"], annotations["rookery.io/rebalance"], annotations[compose.LabelsAnnotation]}
	wantYAML(t, "annotations", got, `[shop, "off", '{"side":{"com.example.Team":"ops"},"web":{"widget[0]":"x"}}']`)
}

func TestFindingsOfTheCore(t *testing.T) {
	const warning, refusal = compose.Warning, compose.Refusal
	for _, c := range []struct {
		keys     string
		severity compose.Severity
		key      string
		text     string
	}{
		{`network_mode: "container:gluetun"`, refusal, "network_mode", "not in this project"},
		{`network_mode: "container:app-web-1"`, refusal, "network_mode", "leads back"},
		{`pid: "service:db", network_mode: none`, refusal, "pid", "network_mode: service:db"},
		{`network_mode: "service:db", scale: 2`, refusal, "scale", "same number"},
		{`network_mode: "service:db", deploy: {mode: global}`, refusal, "deploy.mode", "same mode"},
		{`network_mode: "service:db", hostname: x`, warning, "hostname", "pod of db"},
		{`deploy: {mode: globl}`, refusal, "deploy.mode", `"global"?`},
		{`deploy: {mode: global-job}`, refusal, "deploy.mode", "replicated-job"},
		{`deploy: {mode: global, replicas: 2}`, refusal, "deploy.replicas", "each peer"},
		{`working_dir: app`, refusal, "working_dir", "absolute"},
		{`command: ["a\0"]`, refusal, "command", "NUL"},
		{`environment: {ä: b}`, refusal, "environment", "rename"},
		{`environment: {A: ` + strings.Repeat("a", 128<<10) + `}`, refusal, "environment", "128 KiB"},
		{`mem_limit: 512`, refusal, "mem_limit", "unit"},
		{`mem_limit: 64m, mem_reservation: 1g`, refusal, "mem_reservation", "more than the limit"},
		{`platform: windows/amd64`, refusal, "platform", "Linux"},
		{`labels: {rookery.io/options: "{}"}`, refusal, "labels", "remove it"},
		{`deploy: {placement: {constraints: [node.role == manager]}}`, warning, "deploy.placement.constraints", "no roles"},
		{`deploy: {placement: {constraints: [node.id == 1]}}`, refusal, "deploy.placement.constraints", "node.hostname"},
		{`deploy: {placement: {constraints: [ssd]}}`, refusal, "deploy.placement.constraints", "not a constraint"},
		{`deploy: {placement: {constraints: [node.hostname == aa]}}`, refusal, "deploy.placement.constraints", "one of a, b"},
		{`deploy: {replicas: 4, placement: {max_replicas_per_node: 1}}`, warning, "deploy.placement.max_replicas_per_node", "3 of"},
		{`x-rookery: {update: green}`, refusal, "x-rookery.update", "column 1"},
		{`deploy: {x-rookery: {update: blue-green}}`, warning, "deploy.x-rookery", "belongs to a service"},
		{`logging: {driver: gelf}`, warning, "logging.driver", "compose logs"},
	} {
		o := translated(t, "services: {db: {image: db}, web: {image: web, "+c.keys+"}}")
		o.wantFinding(c.severity, "services.web."+c.key, c.text)
	}
	translated(t, `services: {web: {image: "web:$TAG"}}`).wantFinding(refusal, "services.web.image", "variables")
}
