package router

import (
	"bytes"
	"io"
	"mime"
	"mime/multipart"
	"net/textproto"
	"slices"
	"strings"
)

// deterministicBody returns the body of a request, in a form that has the same bytes each time the same request is sent.
// fasthttp parses most uploads before any handler runs, and keeps only maps of their fields. Its method Body then writes the
// fields anew, in a random order.
func deterministicBody(request fasthttpRequest, contentType string) []byte {
	body := request.Body()
	kind, params, err := mime.ParseMediaType(contentType)
	if err != nil || kind != "multipart/form-data" || len(body) == 0 {
		return body
	}
	if again := request.Body(); len(again) > 0 && &again[0] == &body[0] { // these are the bytes that the client has sent
		return body
	}

	sorted, err := sortParts(body, params["boundary"])
	if err != nil { // if fasthttp cannot write the form, Body returns the text of that error
		return body
	}
	return sorted
}

// sortParts sorts the parts of a form by their names, and keeps the order of those with the same name.
func sortParts(body []byte, boundary string) ([]byte, error) {
	parts, err := readParts(body, boundary)
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(parts, func(a, b formPart) int { return strings.Compare(a.name, b.name) })

	sorted := bytes.NewBuffer(make([]byte, 0, len(body)))
	form := multipart.NewWriter(sorted)
	if err := form.SetBoundary(boundary); err != nil {
		return nil, err
	}
	for _, p := range parts {
		w, err := form.CreatePart(p.header)
		if err != nil {
			return nil, err
		}
		if _, err := w.Write(p.content); err != nil {
			return nil, err
		}
	}
	err = form.Close()
	return sorted.Bytes(), err
}

// formPart is a field or a file of a form.
type formPart struct {
	name    string
	header  textproto.MIMEHeader
	content []byte
}

func readParts(body []byte, boundary string) (parts []formPart, err error) {
	form := multipart.NewReader(bytes.NewReader(body), boundary)
	for {
		p, err := form.NextRawPart()
		if err == io.EOF { //nolint:errorlint // a wrapped io.EOF means that the body ends early
			return parts, nil
		}
		if err != nil {
			return nil, err
		}
		content, err := io.ReadAll(p)
		if err != nil {
			return nil, err
		}
		parts = append(parts, formPart{name: p.FormName(), header: p.Header, content: content})
	}
}
