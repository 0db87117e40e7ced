package dra

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	registration "k8s.io/kubelet/pkg/apis/pluginregistration/v1"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/node/deviceplugin"
)

type registrar struct {
	registration.UnimplementedRegistrationServer
	service string
	told    chan string
}

func (r registrar) GetInfo(context.Context, *registration.InfoRequest) (*registration.PluginInfo, error) {
	return &registration.PluginInfo{
		Type: registration.DRAPlugin, Name: gpu, Endpoint: deviceplugin.DriversPath + "/dra.sock", SupportedVersions: []string{r.service},
	}, nil
}

func (r registrar) NotifyRegistrationStatus(_ context.Context, s *registration.RegistrationStatus) (
	*registration.RegistrationStatusResponse, error) {
	r.told <- fmt.Sprint(s.PluginRegistered, " ", s.Error)
	return &registration.RegistrationStatusResponse{}, nil
}

func TestDriverRunsWhileItsSocketAnswers(t *testing.T) {
	dir, err := os.MkdirTemp("", "dra") // short enough for sockets
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	log := slog.New(slog.DiscardHandler)
	m := NewManager(Config{Dir: deviceplugin.Dir(dir), Changed: func() {}, Log: log})
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	server := &deviceplugin.Server{
		Manager: deviceplugin.NewManager(deviceplugin.Config{Dir: deviceplugin.Dir(dir), Log: log}), Drivers: m,
		Label: func(string) error { return nil }, Go: func(f func(context.Context)) { running.Go(func() { f(t.Context()) }) },
	}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	serve := func(socket string, r registrar) (stop func()) {
		listener, err := net.Listen("unix", filepath.Join(dir, socket))
		if err != nil {
			t.Fatal(err)
		}
		s := grpc.NewServer()
		registration.RegisterRegistrationServer(s, r)
		go s.Serve(listener)
		t.Cleanup(s.Stop)
		return s.Stop
	}
	await := func(want string) {
		t.Helper()
		poll.Until(t, time.Minute, "the faults are "+want, func() bool { return strings.Contains(fmt.Sprint(m.Faults()), want) })
	}
	told := make(chan string, 1)
	stop := serve("plugins/dra.sock", registrar{})
	serve("plugins_registry/old.sock", registrar{service: "v1beta1.DRAPlugin", told: told})
	if got := <-told; !strings.HasPrefix(got, "false it speaks") {
		t.Errorf("an old driver was told %q", got)
	}
	await("could not register: it speaks")
	serve("plugins_registry/new.sock", registrar{service: "v1.DRAPlugin", told: told})
	if got := <-told; got != "true " {
		t.Errorf("the driver was told %q", got)
	}
	await("[]")
	stop()
	await("is not running")
	serve("plugins/dra.sock", registrar{})
	await("[]")
}
