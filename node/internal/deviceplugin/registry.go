package deviceplugin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/fsnotify/fsnotify"
	"google.golang.org/grpc"
	registration "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

// watchRegistry greets the plugins that register by putting a socket into a directory, now and later.
func (s *Server) watchRegistry(dir string) error {
	watcher, err := fsnotify.NewWatcher()
	if err != nil {
		return err
	}
	if err := s.discover(watcher, dir); err != nil {
		return errors.Join(err, watcher.Close())
	}
	s.Go(func(ctx context.Context) {
		defer watcher.Close()
		for ctx.Err() == nil {
			var err error
			select {
			case <-ctx.Done():
			case err = <-watcher.Errors:
			case event := <-watcher.Events:
				if event.Has(fsnotify.Create) {
					err = s.discover(watcher, event.Name)
				}
			}
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				s.Manager.cfg.Log.Warn("watch for plugins", "dir", dir, "err", err)
			}
		}
	})
	return nil
}

// discover watches the directories at and below a path, and greets the sockets.
func (s *Server) discover(watcher *fsnotify.Watcher, root string) error {
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir():
			return watcher.Add(path)
		case entry.Type() == fs.ModeSocket && !strings.HasPrefix(entry.Name(), "."):
			s.Go(func(ctx context.Context) {
				if err := s.greet(ctx, path); err != nil && ctx.Err() == nil {
					s.Manager.cfg.Log.Warn("plugin could not register", "socket", path, "err", err)
				}
			})
		}
		return nil
	})
}

// greet asks a plugin what it is, and tells it whether it has been accepted.
func (s *Server) greet(ctx context.Context, socket string) error {
	conn, err := dial(socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, 2*callTimeout) // one is for the manager's call
	defer cancel()
	client := registration.NewRegistrationClient(conn)
	info, err := client.GetInfo(ctx, &registration.InfoRequest{}, grpc.WaitForReady(true))
	if err != nil {
		return err
	}
	refused := fmt.Errorf("a %.40q is not supported: Rookery takes only device plugins", info.Type)
	if info.Type == registration.DevicePlugin {
		refused = s.connect(ctx, info.Name, info.SupportedVersions, cmp.Or(s.Manager.cfg.Dir.resolve(info.Endpoint), socket))
	}
	status := &registration.RegistrationStatus{PluginRegistered: refused == nil}
	if refused != nil {
		status.Error = refused.Error()
	}
	_, err = client.NotifyRegistrationStatus(ctx, status)
	return errors.Join(refused, err)
}
