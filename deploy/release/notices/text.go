package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const introduction = `Third-party notices

Halley's programs contain the following software of others. Each section names one component and its version, and has
the licences and notices that come with it.
`

var (
	licenceName = regexp.MustCompile(`(?i)^(licen[cs]e|copying|unlicense)([-_.][^/]*)?$`)
	noticeName  = regexp.MustCompile(`(?i)^(notice|copyright|patents)([-_.][^/]*)?$`)
	// majorVersion matches the end of a module's path that is not part of its repository's address.
	majorVersion = regexp.MustCompile(`/v\d+$`)
)

// notices returns the whole text, or an error for each component that lacks a licence.
func notices(components []*component) (string, error) {
	var text strings.Builder
	var errs []error
	text.WriteString(introduction)
	for _, c := range components {
		section, err := c.section()
		text.WriteString(section)
		errs = append(errs, err)
	}
	return text.String(), errors.Join(errs...)
}

func (c *component) section() (string, error) {
	files, err := c.legalFiles()
	if err != nil {
		return "", err
	}
	if !slices.ContainsFunc(files, licenceName.MatchString) { // That matches only in the root, whose licence covers everything.
		return "", fmt.Errorf("%s %s has no licence file in %s", c.name, c.version, c.root)
	}
	var texts strings.Builder
	for _, file := range files {
		content, err := os.ReadFile(filepath.Join(c.root, file))
		if err != nil {
			return "", err
		}
		fmt.Fprintf(&texts, "\n--- %s ---\n\n%s\n", file, strings.TrimRight(string(content), "\r\n"))
	}
	heading := fmt.Sprintf("\n%[1]s\n%s %s\n%[1]s\n", strings.Repeat("=", 80), c.name, c.version)
	if strings.Contains(texts.String(), "Mozilla Public License") {
		heading += fmt.Sprintf("\nThis module is used without changes. Its source code is available at https://%s,\n"+
			"and this command fetches the same version: go mod download %s@%s\n", majorVersion.ReplaceAllString(c.name, ""), c.name, c.version)
	}
	return heading + texts.String(), nil
}

// legalFiles returns the licences and notices in the root and on the way to each linked package, relative to the root.
func (c *component) legalFiles() (files []string, err error) {
	dirs := []string{"."}
	for _, packageDir := range c.packageDirs {
		dir, err := filepath.Rel(c.root, packageDir)
		if err != nil {
			return nil, err
		}
		for ; dir != "."; dir = filepath.Dir(dir) {
			dirs = append(dirs, dir)
		}
	}
	slices.Sort(dirs)
	for _, dir := range slices.Compact(dirs) {
		entries, err := os.ReadDir(filepath.Join(c.root, dir))
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			hasLegalName := licenceName.MatchString(e.Name()) || noticeName.MatchString(e.Name())
			if hasLegalName && !e.IsDir() && filepath.Ext(e.Name()) != ".go" {
				files = append(files, filepath.Join(dir, e.Name()))
			}
		}
	}
	return files, nil
}
