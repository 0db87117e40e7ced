package dockerapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

// shop has the running pod of a service with many keys, a pod that crashes, and three claims.
var shop = map[string]string{
	"deployments": `{"metadata": {"name": "db", "namespace": "shop", "labels": {"compose.rookery.io/service": "db"},
		"annotations": {"compose.rookery.io/exposed": "{\"db\": [5432, 9187]}"}},
		"spec": {"template": {"spec": {"containers": [{"name": "db"}]}}}}`,
	"services": `{"metadata": {"namespace": "shop", "labels": {"compose.rookery.io/service": "db"}},
		"spec": {"type": "LoadBalancer", "loadBalancerClass": "rookery/peers", "ports": [{"port": 15432, "targetPort": 5432, "protocol": "TCP"}]}}`,
	"claims": `{"metadata": {"name": "data", "namespace": "shop", "labels": {"compose.rookery.io/claim": "named"},
			"annotations": {"compose.rookery.io/source": "shop_data", "compose.rookery.io/volume-labels": "{\"backup\": \"daily\"}"}}},
		{"metadata": {"name": "conf", "namespace": "shop", "labels": {"compose.rookery.io/claim": "directory"},
			"annotations": {"compose.rookery.io/source": "/srv/conf"}}},
		{"metadata": {"name": "spare", "namespace": "shop"}}`,
	"pods": `{"metadata": {"name": "db-x", "namespace": "shop", "creationTimestamp": "2020-01-01T00:00:00Z",
			"labels": {"compose.rookery.io/project": "shop", "compose.rookery.io/service": "db"},
			"annotations": {"rookery.io/options": "{\"hosts\": {\"nas\": [\"10.0.0.9\"]}, \"containers\": {\"db\": {\"init\": true, \"swap\": 1024, \"ulimits\": {\"nofile\": {\"soft\": 1, \"hard\": 2}}}}}"}},
		"spec": {"hostPID": true,
			"volumes": [{"name": "a", "persistentVolumeClaim": {"claimName": "data"}}, {"name": "b", "persistentVolumeClaim": {"claimName": "conf"}}],
			"containers": [{"name": "db", "image": "db:1",
				"securityContext": {"privileged": true, "runAsUser": 7, "runAsGroup": 8, "capabilities": {"add": ["NET_ADMIN"], "drop": ["ALL"]}},
				"resources": {"limits": {"memory": "8Mi", "cpu": "500m"}},
				"volumeMounts": [{"name": "a", "mountPath": "/data"}, {"name": "b", "mountPath": "/conf", "subPath": "db", "readOnly": true}]}]},
		"status": {"containerStatuses": [{"name": "db", "state": {"running": {}}}]}},
		{"metadata": {"name": "job", "namespace": "shop", "creationTimestamp": "2021-01-01T00:00:00Z"}, "spec": {"containers": [{"name": "c"}]},
		"status": {"podIPs": [{"ip": "10.42.0.9"}], "containerStatuses": [{"name": "c", "state": {"waiting": {}}, "lastState": {"terminated": {"exitCode": 3}}}]}}`,
}

// fieldOf returns the JSON of a field such as State.Running, or "absent".
func fieldOf(t *testing.T, document any, path string) string {
	text, err := json.Marshal(document)
	for name := range strings.SplitSeq(path, ".") {
		var fields map[string]json.RawMessage
		if err != nil || json.Unmarshal(text, &fields) != nil {
			t.Fatalf("%s of %s: %v", path, text, err)
		}
		if text = fields[name]; text == nil {
			return "absent"
		}
	}
	return string(text)
}

func TestAFieldIsTrueOrAbsent(t *testing.T) {
	all := viewOf(t, shop).all
	for i, fields := range []map[string]string{{
		"HostConfig.Privileged": "true", "HostConfig.CapAdd": `["CAP_NET_ADMIN"]`, "HostConfig.CapDrop": `["ALL"]`,
		"HostConfig.Memory": "8388608", "HostConfig.MemorySwap": "8389632", "HostConfig.NanoCpus": "500000000",
		"HostConfig.Init": "true", "HostConfig.PidMode": `"host"`, "HostConfig.ExtraHosts": `["nas:10.0.0.9"]`,
		"HostConfig.Ulimits": `[{"Name":"nofile","Hard":2,"Soft":1}]`, "Config.User": `"7:8"`,
		"HostConfig.Binds":        `["shop_data:/data:rw","/srv/conf/db:/conf:ro"]`,
		"HostConfig.PortBindings": `{"5432/tcp":[{"HostIp":"0.0.0.0","HostPort":"15432"}]}`,
		"Config.ExposedPorts":     `{"5432/tcp":{},"9187/tcp":{}}`,
		"State.Pid":               "absent", "LogPath": "absent", "Image": "null", "Config.Env": "null", "State.Health": "absent",
	}, {
		"State.Running": "true", "State.Restarting": "true", "State.ExitCode": "3", "Mounts": "[]",
		"HostConfig.Privileged": "false", "Config.User": "absent", "Config.WorkingDir": "absent",
		"NetworkSettings.Networks.bridge.IPAddress": `""`,
	}} {
		for path, want := range fields {
			if got := fieldOf(t, all[i].inspect(), path); got != want {
				t.Errorf("%s of %s is %s, want %s", path, all[i].Name, got, want)
			}
		}
	}
}

func withFilters(filters string) *http.Request {
	return httptest.NewRequest(http.MethodGet, "/?filters="+url.QueryEscape(filters), nil)
}

func TestFilters(t *testing.T) {
	v := viewOf(t, shop)
	v.private.Store("shop", false)
	for filters, want := range map[string]string{
		`{"volume": ["shop_data"]}`: "/shop-db-1", `{"volume": ["/conf"]}`: "/shop-db-1", `{"volume": ["data"]}`: "",
		`{"publish": ["15000-16000"]}`: "/shop-db-1", `{"publish": ["15432/udp"]}`: "", `{"publish": ["9187"]}`: "",
		`{"expose": ["9187"]}`: "/shop-db-1", `{"expose": ["web"]}`: "400",
		`{"since": ["shop-db-1"]}`: "/shop_job_c", `{"before": ["shop_job_c"]}`: "/shop-db-1", `{"since": ["nobody"]}`: "404",
		`{"since": ["shop_job_c"], "before": ["shop-db-1"]}`: "",
	} {
		got := ""
		if found, err := new(server).listContainers(v, withFilters(filters)); err != nil {
			got = fmt.Sprint(codeOf(err))
		} else {
			for _, c := range found.([]summary) {
				got += c.Names[0]
			}
		}
		if got != want {
			t.Errorf("containers with %s: %q, want %q", filters, got, want)
		}
	}
	for filters, want := range map[string]string{
		`{}`: "shop_data shop_spare ", `{"dangling": ["true"]}`: "shop_spare ", `{"dangling": ["0"]}`: "shop_data ",
		`{"label": ["backup=daily", "com.docker.compose.volume=data"]}`: "shop_data ", `{"dangling": ["maybe"]}`: "400",
	} {
		got := ""
		if found, err := listVolumes(v, withFilters(filters)); err != nil {
			got = fmt.Sprint(codeOf(err))
		} else {
			for _, one := range found.(struct{ Volumes []volume }).Volumes {
				got += one.Name + " "
			}
		}
		if got != want {
			t.Errorf("volumes with %s: %q, want %q", filters, got, want)
		}
	}
}

func TestMountsNeedTheRightToListClaims(t *testing.T) {
	v := viewOf(t, shop)
	v.claimsRefused = fail(http.StatusForbidden, "no")
	v.all[0].in.claimsRefused = v.claimsRefused
	_, ofVolumes := listVolumes(v, withFilters("{}"))
	_, ofFilter := new(server).listContainers(v, withFilters(`{"volume": ["/data"]}`))
	if got := fieldOf(t, v.all[0].inspect(), "Mounts"); got != "null" || codeOf(ofVolumes) != 403 || codeOf(ofFilter) != 403 {
		t.Errorf("the mounts are %s, the volumes give %v, and the filter %v", got, ofVolumes, ofFilter)
	}
}
