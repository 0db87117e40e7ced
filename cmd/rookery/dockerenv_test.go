package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/client-go/rest"
)

func TestDockerEnv(t *testing.T) {
	below := filepath.Join(t.TempDir(), "it's $here")
	cfg := &rest.Config{Host: "https://[fd00::1]:6443", TLSClientConfig: rest.TLSClientConfig{CAData: []byte("ca")}}
	if _, err := dockerVariablesFor(cfg, below); err == nil {
		t.Error("a kubeconfig without credentials is taken")
	}
	cfg.CertData, cfg.KeyData = []byte("cert"), []byte("key")
	values, err := dockerVariablesFor(cfg, below)
	var script strings.Builder
	if err != nil || shellSyntaxes()["sh"].print(&script, values) != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), "sh", "-c", "DOCKER_CUSTOM_HEADERS=old; "+script.String()+
		`echo "$DOCKER_HOST" $DOCKER_CUSTOM_HEADERS; cat "$DOCKER_CERT_PATH/key.pem"`).Output()
	if string(out) != "tcp://[fd00::1]:6443/rookery/v1/docker\nkey" {
		t.Errorf("%s gives %q (%v)", &script, out, err)
	}
	if key, err := os.Stat(filepath.Join(values["DOCKER_CERT_PATH"], "key.pem")); err != nil || key.Mode() != 0o600 {
		t.Errorf("the key is %v (%v)", key, err)
	}
}
