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

// deterministicBody returns a body that's the same each time a request is sent, so that a retry's
// fingerprint matches. fasthttp parses most uploads before any handler runs and keeps their fields
// in maps, from which its Body method rebuilds the form in random order.
func deterministicBody(request fasthttpRequest, contentType string) []byte {
	body := request.Body()
	kind, params, err := mime.ParseMediaType(contentType)
	if err != nil || kind != "multipart/form-data" || len(body) == 0 {
		return body
	}
	// If both calls return the same memory, the body wasn't rebuilt, and these are the client's own
	// bytes.
	if again := request.Body(); len(again) > 0 && &again[0] == &body[0] {
		return body
	}

	sorted, err := sortParts(body, params["boundary"])
	// When fasthttp can't rebuild the form, Body returns an error message instead.
	if err != nil {
		return body
	}
	return sorted
}

// sortParts re-encodes a multipart form with its parts sorted by name. Parts with the same name
// keep their order.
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
