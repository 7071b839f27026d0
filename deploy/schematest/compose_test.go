package schematest

import (
	"path/filepath"
	"reflect"
	"testing"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
)

func compose(t *testing.T, dir string) *types.Project {
	t.Helper()
	dir, err := filepath.Abs(dir)
	if err != nil {
		t.Fatal(err)
	}
	p, err := loader.LoadWithContext(t.Context(), types.ConfigDetails{
		WorkingDir:  dir,
		ConfigFiles: []types.ConfigFile{{Filename: filepath.Join(dir, "compose.yaml")}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestComposeFile(t *testing.T) {
	p := compose(t, "../docker")
	voters, forwarders := 0, 0
	for name, s := range p.Services {
		if s.PullPolicy != types.PullPolicyNever {
			t.Errorf("%s would look for the image in a registry", name)
		}
		role, isAgent := s.Environment["RAFTLOCK_NAME"]
		if !isAgent {
			continue
		}
		if *role != name {
			t.Errorf("%s calls itself %s", name, *role)
		}
		if s.Networks["peers"] == nil || s.Networks["peers"].Ipv4Address != *s.Environment["RAFTLOCK_BIND"] {
			t.Errorf("%s binds to an address that it does not have", name)
		}
		if s.Environment["RAFTLOCK_KEY_FILE"] == nil || s.Environment["RAFTLOCK_INSECURE_PLAINTEXT"] != nil {
			t.Errorf("%s admits agents without a key", name)
		}
		if s.HealthCheck != nil {
			t.Errorf("%s: the image has the health check", name)
		}
		if role := s.Environment["RAFTLOCK_ROLE"]; role != nil && *role == "forwarder" {
			forwarders++
		} else {
			voters++
		}
	}
	if voters != 5 || forwarders != 1 {
		t.Errorf("%d voters and %d forwarders", voters, forwarders)
	}
	if !p.Networks["peers"].Internal {
		t.Error("the agents' network can be reached from outside")
	}
}

// Both files must find the volumes that a release has filled.
func TestComposeFilesShareTheReleasedVolumes(t *testing.T) {
	released, root := compose(t, "../docker"), compose(t, "../..")
	if !reflect.DeepEqual(root.Services, released.Services) {
		t.Errorf("the services differ:\n%+v\n%+v", root.Services, released.Services)
	}
	for _, p := range []*types.Project{released, root} {
		for _, name := range []string{"voter1", "voter2", "voter3", "voter4", "voter5", "forwarder"} {
			mounts := p.Services[name].Volumes
			if p.Name != "raftlock" || len(mounts) == 0 || p.Volumes[mounts[0].Source].Name != "raftlock_"+name {
				t.Errorf("in %s, %s of the project %s mounts %v", p.WorkingDir, name, p.Name, mounts)
			}
		}
	}
}
