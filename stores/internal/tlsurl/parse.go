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

// Parse returns what a URL says about TLS, and the URL without those parameters. Parameters that are listed in
// forClient stay in the URL, because the client of the store understands them. Errors contain no value of a parameter.
func Parse(address string, forClient ...string) (s Settings, rest string, err error) {
	base, query, hasQuery := strings.Cut(address, "?")
	if !hasQuery {
		return s, address, nil
	}

	var kept []string
	values := map[string]string{} // the last one of each name counts
	for pair := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(pair, "=")
		name = strings.TrimSpace(unescape(name))
		isForClient := slices.ContainsFunc(forClient, func(known string) bool { return strings.EqualFold(known, name) })
		switch {
		case isForClient, parameters[simplify(name)] == nil && !aboutTLS.MatchString(name):
			kept = append(kept, pair)
		default:
			values[name] = strings.TrimSpace(unescape(value))
		}
	}

	for _, name := range slices.Sorted(maps.Keys(values)) {
		switch apply := parameters[simplify(name)]; {
		case apply == nil:
			return s, "", fmt.Errorf("the parameter %q of the store's URL is about TLS, and is not supported: %s", name, advice)
		case !apply(&s, values[name]):
			return s, "", fmt.Errorf("the parameter %q of the store's URL has a value that is not supported: %s", name, advice)
		}
	}
	return s, strings.TrimSuffix(base+"?"+strings.Join(kept, "&"), "?"), nil
}

const advice = "write sslmode=verify-full, verify-ca, require or disable, and name files with sslrootcert, sslcert and sslkey"

// aboutTLS matches the names that must not be ignored. A name with a dot is a setting of the application.
var aboutTLS = regexp.MustCompile(`(?i)^[^.]*(ssl|tls|certs?($|[_-]|file|path)|certificate|insecure|truststore|keystore)[^.]*$|` +
	`^(ssl|tls)\.|^(ca|ca[_-]?(file|path)|sni|encrypt|secure|verify)$`)

func unescape(text string) string {
	if plain, err := url.QueryUnescape(text); err == nil {
		return plain
	}
	return text
}

// simplify returns a name or a value in lower case and without separators, so that ssl-mode, ssl_mode and sslMode are equal.
func simplify(word string) string { return strings.ToLower(separators.Replace(word)) }

var separators = strings.NewReplacer("-", "", "_", "")

// parameter applies the value of a parameter. It returns false if it does not understand the value.
type parameter func(s *Settings, value string) bool

// parameters has the spellings of libpq, MySQL's clients, JDBC, Prisma, Node.js, redis-py, the Go clients and MongoDB.
var parameters = byName(map[string]parameter{
	"ssl tls usessl usetls": setUse,
	"sslmode tlsmode":       setMode,
	"requiressl":            onSwitch(meaning{use: Required}, meaning{}),

	"sslaccept":   oneOf(map[string]meaning{"strict": verified, "acceptinvalidcerts": unverified}),
	"sslcertreqs": oneOf(certificateRequirements),

	"skipverify tlsskipverify insecureskipverify insecure tlsinsecure sslinsecure tlsallowinvalidcertificates sslallowinvalidcertificates " +
		"trustservercertificate": onSwitch(unverified, meaning{}),
	"rejectunauthorized verifyservercertificate sslverifyservercert sslverifycert": onSwitch(verified, unverified),
	"sslcheckhostname sslverifyidentity":                                           onSwitch(verified, meaning{anyName: true}),
	"tlsallowinvalidhostnames sslallowinvalidhostnames":                            onSwitch(meaning{anyName: true}, meaning{}),

	"sslrootcert sslca sslcacert sslcacerts sslcafile sslcertificateauthorityfile tlsca tlscacert tlscacertfile tlscafile cacert": setFile(
		func(s *Settings) *string { return &s.CA }),
	"sslcert sslcertfile tlscert tlscertfile tlscertificatefile tlscertificatekeyfile": setFile(func(s *Settings) *string { return &s.Certificate }),
	"sslkey sslkeyfile tlskey tlskeyfile tlsprivatekeyfile":                            setFile(func(s *Settings) *string { return &s.Key }),
})

func byName(lists map[string]parameter) map[string]parameter {
	all := map[string]parameter{}
	for names, apply := range lists {
		for name := range strings.FieldsSeq(names) {
			all[name] = apply
		}
	}
	return all
}

// meaning is what one value says. To ask for a check is to ask for TLS, but to waive one is not.
type meaning struct {
	use     Use
	check   Check
	anyName bool
}

var (
	verified   = meaning{use: Required, check: Full}
	unverified = meaning{check: None}

	modes = map[string]meaning{
		"":        {},
		"disable": {use: Off}, "disabled": {use: Off},
		"allow": {use: Preferred, check: IfNamedCA}, "prefer": {use: Preferred, check: IfNamedCA}, "preferred": {use: Preferred, check: IfNamedCA},
		"require": {use: Required, check: IfNamedCA}, "required": {use: Required, check: IfNamedCA},
		"noverify": {use: Required, check: None}, "skipverify": {use: Required, check: None},
		"verifyca":   {use: Required, check: Chain},
		"verifyfull": verified, "verifyidentity": verified,
	}

	certificateRequirements = map[string]meaning{
		"none": unverified, "certnone": unverified,
		"optional": {use: Required}, "certoptional": {use: Required},
		"required": {use: Required}, "certrequired": {use: Required},
	}

	// A parameter without a value is switched on.
	switches = map[string]bool{
		"": true, "true": true, "t": true, "1": true, "yes": true, "on": true,
		"false": false, "f": false, "0": false, "no": false, "off": false,
	}

	setMode = oneOf(modes)
)

func (m meaning) addTo(s *Settings) {
	s.Use = max(s.Use, m.use)
	s.Check = max(s.Check, m.check)
	s.anyName = s.anyName || m.anyName
}

func oneOf(meanings map[string]meaning) parameter {
	return func(s *Settings, value string) bool {
		m, ok := meanings[simplify(value)]
		m.addTo(s)
		return ok
	}
}

func onSwitch(on, off meaning) parameter {
	return func(s *Settings, value string) bool {
		isOn, ok := switches[simplify(value)]
		if isOn {
			on.addTo(s)
		} else if ok {
			off.addTo(s)
		}
		return ok
	}
}

func setFile(field func(*Settings) *string) parameter {
	return func(s *Settings, value string) bool {
		file := field(s)
		if *file == "" {
			*file = value
		}
		return value == "" || *file == value
	}
}

// setUse reads a switch, a mode, or the object of Node.js.
func setUse(s *Settings, value string) bool {
	if !strings.HasPrefix(value, "{") {
		return onSwitch(meaning{use: Required}, meaning{use: Off})(s, value) || setMode(s, value)
	}

	object := struct {
		RejectUnauthorized bool `json:"rejectUnauthorized"`
	}{RejectUnauthorized: true}
	decoder := json.NewDecoder(strings.NewReader(value))
	decoder.DisallowUnknownFields()
	if decoder.Decode(&object) != nil {
		return false
	}

	meaning{use: Required, check: None}.addTo(s)
	if object.RejectUnauthorized {
		verified.addTo(s)
	}
	return true
}
