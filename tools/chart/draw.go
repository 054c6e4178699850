package main

import (
	"bytes"
	"errors"
	"html/template"
)

// The layout, in pixels.
const (
	top         = 44
	titleHeight = 38
	rowHeight   = 24
	barsLeft    = 190
	longestBar  = 380
)

// line is a title, or a bar with its label.
type line struct {
	Y     int
	Text  string
	IsBar bool

	Without, With           float64 // µs
	WithoutWidth, WithWidth float64
}

// draw returns the chart. The work without idem has the same length in each row, so the lengths
// show ratios.
func draw(groups []group, r results) ([]byte, error) {
	var lines []line
	y, highest := top, 1.0
	for _, g := range groups {
		y += titleHeight
		lines = append(lines, line{Y: y, Text: g.title})
		for _, b := range g.bars {
			with, errWith := r.median(b.benchmark, "p50-µs")
			without, errWithout := r.median(b.benchmark, "their-p50-µs")
			if err := errors.Join(errWith, errWithout); err != nil {
				return nil, err
			}
			y += rowHeight
			lines = append(lines, line{Y: y, Text: b.label, IsBar: true, Without: without, With: with})
			highest = max(highest, with/without)
		}
	}

	for i := range lines {
		if l := &lines[i]; l.IsBar {
			l.WithoutWidth = longestBar / highest
			l.WithWidth = l.WithoutWidth * l.With / l.Without
		}
	}

	var picture bytes.Buffer
	err := svg.Execute(&picture, struct {
		Height, Left int
		Lines        []line
	}{y + rowHeight, barsLeft, lines})
	return picture.Bytes(), err
}

var svg = template.Must(template.New("chart").Parse(
	`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 760 {{.Height}}" width="760" font-family="sans-serif" font-size="13" fill="#222">
<rect width="100%" height="100%" fill="#fff"/>
<text x="16" y="26" font-size="16" font-weight="bold">The median time of a call, with one caller</text>
<rect x="16" y="41" width="24" height="8" fill="#9aa3ad"/><text x="46" y="50">without idem, drawn at the same length in each row</text>
<rect x="420" y="41" width="24" height="8" fill="#0b6bcb"/><text x="450" y="50">with idem</text>
{{- range .Lines}}
{{- if .IsBar}}
<g transform="translate(0 {{.Y}})"><text x="16">{{.Text}}</text><g transform="translate({{$.Left}} 0)">
<rect y="-13" width="{{printf "%.0f" .WithoutWidth}}" height="8" fill="#9aa3ad"/>
<rect y="-4" width="{{printf "%.0f" .WithWidth}}" height="8" fill="#0b6bcb"/></g>
<text x="744" text-anchor="end">{{printf "%.0f" .Without}} → {{printf "%.0f" .With}} µs</text></g>
{{- else}}
<text x="16" y="{{.Y}}" font-weight="bold">{{.Text}}</text>
{{- end}}
{{- end}}
</svg>
`))
