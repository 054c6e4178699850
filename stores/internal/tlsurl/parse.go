package tlsurl

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// Parse extracts a URL's TLS settings, and returns the URL without those parameters. Parameters
// listed in forClient stay in the URL, because the store's client understands them. Errors never
// include a parameter's value.
func Parse(address string, forClient ...string) (s Settings, rest string, err error) {
	base, query, hasQuery := strings.Cut(address, "?")
	if !hasQuery {
		return s, address, nil
	}

	var kept []string
	values := map[string]string{} // if a name is repeated, its last value wins
	for pair := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(pair, "=")
		name = strings.TrimSpace(unescape(name))
		isForClient := slices.ContainsFunc(forClient, func(known string) bool { return strings.EqualFold(known, name) })
		switch {
		case isForClient, parsersByName[foldCaseAndSeparators(name)] == nil && !tlsParameterPattern.MatchString(name):
			kept = append(kept, pair)
		default:
			values[name] = strings.TrimSpace(unescape(value))
		}
	}

	for _, name := range slices.Sorted(maps.Keys(values)) {
		switch apply := parsersByName[foldCaseAndSeparators(name)]; {
		case apply == nil:
			return s, "", fmt.Errorf("unsupported TLS parameter %q in store URL; %s", name, tlsParameterAdvice)
		case !apply(&s, values[name]):
			return s, "", fmt.Errorf("unsupported value for parameter %q in store URL; %s", name, tlsParameterAdvice)
		}
	}
	return s, strings.TrimSuffix(base+"?"+strings.Join(kept, "&"), "?"), nil
}

const tlsParameterAdvice = "set sslmode to verify-full, verify-ca, require, or disable, and specify files with sslrootcert, sslcert, and sslkey"

// tlsParameterPattern matches parameter names that look related to TLS and therefore must not be
// ignored. A dotted name is an application setting, unless it starts with "ssl." or "tls.".
var tlsParameterPattern = regexp.MustCompile(`(?i)^[^.]*(ssl|tls|certs?($|[_-]|file|path)|certificate|insecure|truststore|keystore)[^.]*$|` +
	`^(ssl|tls)\.|^(ca|ca[_-]?(file|path)|sni|encrypt|secure|verify)$`)

func unescape(text string) string {
	if plain, err := url.QueryUnescape(text); err == nil {
		return plain
	}
	return text
}

// foldCaseAndSeparators lowercases a name or value and strips its separators, so that ssl-mode,
// ssl_mode, and sslMode are equal.
func foldCaseAndSeparators(word string) string {
	return strings.ToLower(separatorRemover.Replace(word))
}

var separatorRemover = strings.NewReplacer("-", "", "_", "")

// parameterParser applies a parameter's value to s, and reports whether it understood the value.
type parameterParser func(s *Settings, value string) bool

// parsersByName covers the spellings used by libpq, MySQL's clients, JDBC, Prisma, Node.js,
// redis-py, the Go clients, and MongoDB.
var parsersByName = expandAliases(map[string]parameterParser{
	"ssl tls usessl usetls": parseSSLParameter,
	"sslmode tlsmode":       parseSSLMode,
	"requiressl":            boolParser(partialSettings{use: Required}, partialSettings{}),

	"sslaccept":   enumParser(map[string]partialSettings{"strict": verifyFullTLS, "acceptinvalidcerts": skipVerifyTLS}),
	"sslcertreqs": enumParser(certReqsValues),

	"skipverify tlsskipverify insecureskipverify insecure tlsinsecure sslinsecure tlsallowinvalidcertificates sslallowinvalidcertificates " +
		"trustservercertificate": boolParser(skipVerifyTLS, partialSettings{}),
	"rejectunauthorized verifyservercertificate sslverifyservercert sslverifycert": boolParser(verifyFullTLS, skipVerifyTLS),
	"sslcheckhostname sslverifyidentity":                                           boolParser(verifyFullTLS, partialSettings{skipHostnameCheck: true}),
	"tlsallowinvalidhostnames sslallowinvalidhostnames": boolParser(
		partialSettings{skipHostnameCheck: true}, partialSettings{}),

	"sslrootcert sslca sslcacert sslcacerts sslcafile sslcertificateauthorityfile tlsca tlscacert tlscacertfile tlscafile cacert": fileParser(
		func(s *Settings) *string { return &s.CA }),
	"sslcert sslcertfile tlscert tlscertfile tlscertificatefile tlscertificatekeyfile": fileParser(func(s *Settings) *string { return &s.Certificate }),
	"sslkey sslkeyfile tlskey tlskeyfile tlsprivatekeyfile":                            fileParser(func(s *Settings) *string { return &s.Key }),
})

func expandAliases(lists map[string]parameterParser) map[string]parameterParser {
	all := map[string]parameterParser{}
	for names, apply := range lists {
		for name := range strings.FieldsSeq(names) {
			all[name] = apply
		}
	}
	return all
}

// partialSettings is one parameter's contribution to [Settings]. Requiring a certificate check
// implies TLS, but skipping the check doesn't.
type partialSettings struct {
	use               Use
	check             Check
	skipHostnameCheck bool
}

var (
	verifyFullTLS = partialSettings{use: Required, check: Full}
	skipVerifyTLS = partialSettings{check: None}

	sslModes = map[string]partialSettings{
		"":        {},
		"disable": {use: Off}, "disabled": {use: Off},
		"allow": {use: Preferred, check: IfNamedCA}, "prefer": {use: Preferred, check: IfNamedCA}, "preferred": {use: Preferred, check: IfNamedCA},
		"require": {use: Required, check: IfNamedCA}, "required": {use: Required, check: IfNamedCA},
		"noverify": {use: Required, check: None}, "skipverify": {use: Required, check: None},
		"verifyca":   {use: Required, check: Chain},
		"verifyfull": verifyFullTLS, "verifyidentity": verifyFullTLS,
	}

	certReqsValues = map[string]partialSettings{
		"none": skipVerifyTLS, "certnone": skipVerifyTLS,
		"optional": {use: Required}, "certoptional": {use: Required},
		"required": {use: Required}, "certrequired": {use: Required},
	}

	// A parameter without a value counts as true.
	boolValues = map[string]bool{
		"": true, "true": true, "t": true, "1": true, "yes": true, "on": true,
		"false": false, "f": false, "0": false, "no": false, "off": false,
	}

	parseSSLMode = enumParser(sslModes)
)

func (m partialSettings) addTo(s *Settings) {
	s.Use = max(s.Use, m.use)
	s.Check = max(s.Check, m.check)
	s.skipHostnameCheck = s.skipHostnameCheck || m.skipHostnameCheck
}

func enumParser(meanings map[string]partialSettings) parameterParser {
	return func(s *Settings, value string) bool {
		m, ok := meanings[foldCaseAndSeparators(value)]
		m.addTo(s)
		return ok
	}
}

func boolParser(on, off partialSettings) parameterParser {
	return func(s *Settings, value string) bool {
		isOn, ok := boolValues[foldCaseAndSeparators(value)]
		if isOn {
			on.addTo(s)
		} else if ok {
			off.addTo(s)
		}
		return ok
	}
}

func fileParser(field func(*Settings) *string) parameterParser {
	return func(s *Settings, value string) bool {
		file := field(s)
		if *file == "" {
			*file = value
		}
		return value == "" || *file == value
	}
}

// parseSSLParameter parses a boolean, an sslmode, or the JSON object that Node.js clients take.
func parseSSLParameter(s *Settings, value string) bool {
	if !strings.HasPrefix(value, "{") {
		return boolParser(partialSettings{use: Required}, partialSettings{use: Off})(s, value) || parseSSLMode(s, value)
	}

	object := struct {
		RejectUnauthorized bool `json:"rejectUnauthorized"`
	}{RejectUnauthorized: true}
	decoder := json.NewDecoder(strings.NewReader(value))
	decoder.DisallowUnknownFields()
	if decoder.Decode(&object) != nil {
		return false
	}

	partialSettings{use: Required, check: None}.addTo(s)
	if object.RejectUnauthorized {
		verifyFullTLS.addTo(s)
	}
	return true
}
