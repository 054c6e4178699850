# Builds the command idem for a release. .github/workflows/release.yml runs it when the tags of scripts/release are pushed.
version: 2
project_name: idem

builds:
  - dir: cmd/idem
    env: [CGO_ENABLED=0]
    flags: [-trimpath]
    ldflags:
      - -s -w # smaller by a third
      - -X main.releaseVersion={{ .Tag }}
    mod_timestamp: "{{ .CommitTimestamp }}" # the same source makes the same binary
    goos: [linux, darwin, windows]
    goarch: [amd64, arm64]

archives:
  - files: [LICENSE, docs/how-to/settle-an-unknown-outcome.md, docs/how-to/clear-an-outage.md, examples/settle/settle.py]
    format_overrides:
      - goos: windows
        formats: [zip]

checksum:
  name_template: checksums.txt

changelog:
  disable: true # CHANGELOG.md has it

release:
  github: {owner: idem-go, name: idem}
  prerelease: auto # a version such as v1.0.0-rc.1 is not shown as the latest release
  footer: "[Changelog](https://github.com/idem-go/idem/blob/{{ .Tag }}/CHANGELOG.md)"
