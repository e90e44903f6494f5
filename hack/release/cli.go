package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"text/template"
)

// versionFlag, followed by a version, makes the linker set what `workpulling version` prints.
const versionFlag = "-X main.version=v"

// cliArchive is the command line for one platform.
type cliArchive struct {
	OS, Arch string
	Name     string // of the archive
	Binary   string // inside the archive
	SHA256   string
}

var cliPlatforms = []cliArchive{
	{OS: "linux", Arch: "amd64"}, {OS: "linux", Arch: "arm64"},
	{OS: "darwin", Arch: "amd64"}, {OS: "darwin", Arch: "arm64"},
	{OS: "windows", Arch: "amd64"},
}

// writeCLIArchives writes an archive for each platform into dir. It also returns the binaries' paths.
func writeCLIArchives(ctx context.Context, dir, version string) (archives []cliArchive, binaries []string, err error) {
	license, err := os.ReadFile("LICENSE")
	if err != nil {
		return nil, nil, err
	}
	for _, a := range cliPlatforms {
		built, err := compile(ctx, a.OS, a.Arch, versionFlag+version, "./cmd/workpulling")
		if err != nil {
			return nil, nil, err
		}
		binary, err := os.ReadFile(built[0])
		if err != nil {
			return nil, nil, err
		}
		pack, extension := tarGzipOf, "tar.gz"
		if a.OS == "windows" {
			pack, extension = zipOf, "zip"
		}
		a.Name, a.Binary = fmt.Sprintf("workpulling_%s_%s_%s.%s", version, a.OS, a.Arch, extension), filepath.Base(built[0])
		content, err := pack(file{a.Binary, 0o755, binary}, file{"LICENSE", 0o644, license})
		if err != nil {
			return nil, nil, err
		}
		if err := os.WriteFile(filepath.Join(dir, a.Name), content, 0o644); err != nil {
			return nil, nil, err
		}
		a.SHA256 = fmt.Sprintf("%x", sha256.Sum256(content))
		archives, binaries = append(archives, a), append(binaries, built...)
	}
	return archives, binaries, nil
}

// krewPlugin is the input of krewTemplate. Krew links the binary as kubectl-workpulling.
type krewPlugin struct {
	Version, Home, URL string
	Archives           []cliArchive
}

var krewTemplate = template.Must(template.New("krew").Parse(`apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: workpulling
spec:
  version: v{{.Version}}
  homepage: {{printf "%q" .Home}}
  shortDescription: Steer worker pool rollouts and back up queues
  description: |
    Follows, pauses and undoes the rollouts of Workpulling's worker pools,
    and exports and imports the queues of its flows.
  platforms:
{{- range .Archives}}
    - selector:
        matchLabels:
          os: {{.OS}}
          arch: {{.Arch}}
      uri: {{printf "%s/%s" $.URL .Name | printf "%q"}}
      sha256: "{{.SHA256}}"
      bin: {{.Binary}}
{{- end}}
`))

func (p krewPlugin) manifest() ([]byte, error) {
	var out bytes.Buffer
	p.URL = strings.TrimSuffix(p.URL, "/")
	err := krewTemplate.Execute(&out, p)
	return out.Bytes(), err
}
