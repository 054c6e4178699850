package postgres

import (
	"cmp"
	"errors"
	"maps"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// settings are the keywords of a connection, and their values.
type settings map[string]string

var (
	// Package url refuses hosts that libpq accepts: lists, and percent-encoded folders of sockets.
	aroundHosts = regexp.MustCompile(`(?s)^(\w+://(?:[^/?]*@)?)([^/?]*)(.*)$`)

	errInvalid = errors.New("the URL of the store is invalid: write postgres://USER:PASSWORD@HOST:PORT/DATABASE?NAME=VALUE")
)

func settingsOf(address string) (settings, error) {
	part := aroundHosts.FindStringSubmatch(address)
	if part == nil {
		return nil, errInvalid
	}
	u, err := url.Parse(part[1] + "host" + part[3])
	if err != nil {
		return nil, errInvalid
	}
	servers, serversErr := url.PathUnescape(part[2])
	parameters, err := url.ParseQuery(u.RawQuery)
	if err != nil || serversErr != nil {
		return nil, errInvalid
	}

	s := settings{"user": u.User.Username(), "dbname": strings.TrimPrefix(u.Path, "/")}
	s["password"], _ = u.User.Password()
	s["host"], s["port"] = hostsAndPorts(servers)
	for name, values := range parameters {
		s[name] = values[len(values)-1]
	}
	if s["ssl"] == "true" {
		s["sslmode"] = cmp.Or(s["sslmode"], "require")
		delete(s, "ssl")
	}
	maps.DeleteFunc(s, func(_, value string) bool { return value == "" })
	return s, nil
}

func hostsAndPorts(servers string) (hostList, portList string) {
	var hosts, ports []string
	for server := range strings.SplitSeq(servers, ",") {
		host, port, err := net.SplitHostPort(server)
		if err != nil {
			host = strings.Trim(server, "[]")
		}
		if server != servers { // alone, it gets its port from PGPORT
			port = cmp.Or(port, "5432")
		}
		hosts = append(hosts, host)
		ports = append(ports, port)
	}
	return strings.Join(hosts, ","), strings.Join(ports, ",")
}

// behindPooler reports whether the settings ask for statements that are not prepared.
func (s settings) behindPooler() bool {
	mode := s["default_query_exec_mode"]
	return s["pgbouncer"] == "true" || s["binary_parameters"] == "yes" || mode != "" && mode != "cache_statement"
}

// needsPgx returns the name of a security setting that lib/pq lacks, or "".
func (s settings) needsPgx() string {
	for _, name := range []string{"channel_binding", "require_auth", "sslpassword"} {
		if demands(s[name]) {
			return name
		}
	}
	return ""
}

func demands(value string) bool { return value != "" && value != "prefer" && value != "disable" }

// tuning matches settings that only tune some client. Other clients would send them to the server, which refuses them.
var tuning = regexp.MustCompile(`^(pool_\w+|keepalives\w*|\w+_cache_capacity|tcp_user_timeout|sslcompression|` +
	`pgbouncer|binary_parameters|default_query_exec_mode)$`)

func (s settings) portable() settings {
	kept := maps.Clone(s)
	maps.DeleteFunc(kept, func(name, value string) bool {
		return tuning.MatchString(name) || (name == "channel_binding" || name == "gssencmode") && !demands(value)
	})
	return kept
}

func (s settings) forPq() settings {
	kept := s.portable()
	if s.behindPooler() {
		kept["binary_parameters"] = "yes"
	}
	return kept
}

func (s settings) forPgx() settings {
	kept := s.portable()
	if s.behindPooler() {
		kept["default_query_exec_mode"] = "exec"
	}
	return kept
}

// dsn returns the settings as a URL that has only parameters.
func (s settings) dsn() string {
	pairs := make([]string, 0, len(s))
	for _, name := range slices.Sorted(maps.Keys(s)) {
		pairs = append(pairs, url.QueryEscape(name)+"="+url.QueryEscape(s[name]))
	}
	return "postgres:///?" + strings.ReplaceAll(strings.Join(pairs, "&"), "+", "%20")
}
