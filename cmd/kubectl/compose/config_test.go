package compose

import (
	"strings"
	"testing"
)

func TestConfigOfFilesThatUpWouldRefuse(t *testing.T) {
	inProject(t)
	const (
		port    = `services: {a: {image: a, ports: ["${PORT:-8080}:80"], volumes: ["./d:/d"]}}`
		envFile = "services: {a: {image: a}, b: {image: b, env_file: /absent.env}, c: {image: c, depends_on: [b]}}"
		twins   = "services: {a: {image: a, container_name: one}, b: {image: b, container_name: one}}"
	)
	for _, tt := range []struct {
		file, flags string
		code        int
		want        string
	}{
		{port, "--no-interpolate", 0, "- ${PORT:-8080}:80"},
		{port, "--no-interpolate --format json a", 0, "service filtering is not applied"},
		{port, "--no-interpolate --services", 0, "a\n"},
		{port, "--variables", 0, "PORT   false      8080"},
		{port, "--variables --format json", 0, `        "DefaultValue": "8080",`},
		{port, "--variables --format yaml", 0, `    defaultvalue: "8080"`},
		{port, "--no-path-resolution", 0, "source: ./d\n"},
		{"services: {a: {image: a}}", "--no-normalize", 0, "services:\n  a:\n    image: a\n"},
		{"services: {a: {command: x}}", "--services", 1, "neither an image nor a build"},
		{"services: {a: {command: x}}", "--no-consistency --hash *", 0, "a "},
		{envFile, "a", 0, "image: a"},
		{envFile, "c", 1, "service b: env file /absent.env not found"},
		{envFile, "--hash a,c", 0, "\nc "},
		{envFile, "--hash *", 1, "env file /absent.env not found"},
		{envFile, "--no-env-resolution --hash b", 0, "b "},
		{twins, "", 1, `container name "one" is already in use`},
		{twins, "b", 0, "image: b"},
		{twins, "--no-consistency", 0, "image: b"},
	} {
		got, code := typed("compose -p p -f - config "+tt.flags, tt.file)
		if code != tt.code || !strings.Contains(got, tt.want) || strings.Contains(got, "x-rookery-missing") {
			t.Errorf("config %s of %s: exit code %d, want %d and %q in\n%s", tt.flags, tt.file, code, tt.code, tt.want, got)
		}
	}
}

func TestHashChangesWithTheContainerOnly(t *testing.T) {
	inProject(t)
	hash := func(keys string) string {
		out, code := typed("compose -p p -f - config --hash a", "services: {b: {image: b}, a: {image: a, "+keys+"}}")
		if code != 0 || len(out) != len("a \n")+64 {
			t.Fatalf("%s: exit code %d: %s", keys, code, out)
		}
		return out
	}
	first := hash("environment: [A=1]")
	for keys, same := range map[string]bool{
		"environment: [A=1], deploy: {replicas: 2}, depends_on: [b], pull_policy: always, build: .": true,
		"env_file: web.env":              true,
		"environment: [A=2]":             false,
		"environment: [A=1], command: x": false,
	} {
		if got := hash(keys) == first; got != same {
			t.Errorf("%s: the same hash: %t", keys, got)
		}
	}
}
