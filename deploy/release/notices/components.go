package main

import (
	"bytes"
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// component is Go itself, or a module that the programs link.
type component struct {
	name, version string
	root          string   // the directory with its licence
	packageDirs   []string // of the packages that are linked, which may have licences of their own
}

// componentsOf returns Go, and then the modules by name.
func componentsOf(programs []string) ([]*component, error) {
	modules := map[string]*component{}
	var goVersion string
	for _, program := range programs {
		info, err := buildinfo.ReadFile(program)
		if err != nil {
			return nil, err
		}
		goVersion = info.GoVersion
		if err := addModules(modules, info); err != nil {
			return nil, fmt.Errorf("%s: %w", program, err)
		}
	}
	root, err := goLicenceDir()
	if err != nil {
		return nil, err
	}
	all := []*component{{name: "Go", version: goVersion, root: root}}
	for _, name := range slices.Sorted(maps.Keys(modules)) {
		all = append(all, modules[name])
	}
	return all, nil
}

// addModules asks the go command for the packages of a program, on the platform for which that was built.
func addModules(modules map[string]*component, info *buildinfo.BuildInfo) error {
	var platform []string
	for _, s := range info.Settings {
		if s.Key == "GOOS" || s.Key == "GOARCH" || s.Key == "CGO_ENABLED" {
			platform = append(platform, s.Key+"="+s.Value)
		}
	}
	list, err := goOutput(platform, "list", "-deps", "-json=Dir,Module", info.Path)
	if err != nil {
		return err
	}
	for packages := json.NewDecoder(bytes.NewReader(list)); packages.More(); {
		var p struct {
			Dir    string
			Module struct{ Path, Version, Dir string }
		}
		if err := packages.Decode(&p); err != nil {
			return err
		}
		m := p.Module
		if isStandard := m.Path == ""; isStandard || m.Path == info.Main.Path {
			continue
		}
		if modules[m.Path] == nil {
			modules[m.Path] = &component{name: m.Path, version: m.Version, root: m.Dir}
		}
		modules[m.Path].packageDirs = append(modules[m.Path].packageDirs, p.Dir)
	}
	for _, linked := range info.Deps {
		if found := modules[linked.Path]; found == nil || found.version != linked.Version {
			return fmt.Errorf("it links %s %s, which these sources do not; build it again", linked.Path, linked.Version)
		}
	}
	return nil
}

// goLicenceDir returns GOROOT, or its parent if only that has the licence, as with Homebrew.
func goLicenceDir() (string, error) {
	out, err := goOutput(nil, "env", "GOROOT")
	root := strings.TrimSpace(string(out))
	hasLicence := func(dir string) bool {
		_, err := os.Stat(filepath.Join(dir, "LICENSE"))
		return err == nil
	}
	if parent := filepath.Dir(root); !hasLicence(root) && hasLicence(parent) {
		return parent, err
	}
	return root, err
}

func goOutput(env []string, args ...string) ([]byte, error) {
	cmd := exec.Command("go", args...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go %s: %w", strings.Join(args, " "), err)
	}
	return out, nil
}
