package gateway

import (
	"fmt"
	"log/slog"
	"net/http/httputil"
	"net/netip"
	"slices"
	"strings"
	"sync"
)

// forwardingHeaders tell the service where a request came from. Any client can forge them, so
// they're passed on only from trusted proxies.
var forwardingHeaders = []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"}

type trustedProxies struct {
	networks []netip.Prefix
	logger   *slog.Logger
	warnOnce sync.Once
}

func newTrustedProxies(networks []string, logger *slog.Logger) (*trustedProxies, error) {
	t := &trustedProxies{logger: logger}
	for _, text := range networks {
		text = strings.TrimSpace(text)
		if address, err := netip.ParseAddr(text); err == nil {
			text = netip.PrefixFrom(address, address.BitLen()).String()
		}
		network, err := netip.ParsePrefix(text)
		if err != nil {
			return nil, fmt.Errorf("invalid trusted proxy %q; must be an IP address or network, such as 10.0.0.0/8", text)
		}
		t.networks = append(t.networks, network)
	}
	return t, nil
}

// setForwardingHeaders tells the service who the client is. It keeps the incoming headers only if
// they came from a trusted proxy, and warns once otherwise, in case a load balancer is missing from
// the list.
func (t *trustedProxies) setForwardingHeaders(p *httputil.ProxyRequest) {
	p.SetXForwarded()
	for _, name := range forwardingHeaders {
		received := p.In.Header[name]
		switch {
		case len(received) == 0:
		case !t.contains(p.In.RemoteAddr):
			t.warnOnce.Do(func() {
				t.logger.Warn("dropped a forwarding header from an untrusted sender", "header", name, "sender", p.In.RemoteAddr,
					"hint", "if the sender is your load balancer, add it to --trusted-proxies")
			})
		case name == "X-Forwarded-For":
			p.Out.Header.Set(name, strings.Join(slices.Concat(received, p.Out.Header[name]), ", "))
		default:
			p.Out.Header[name] = received
		}
	}
}

func (t *trustedProxies) contains(remote string) bool {
	peer, err := netip.ParseAddrPort(remote)
	return err == nil && slices.ContainsFunc(t.networks, func(n netip.Prefix) bool { return n.Contains(peer.Addr().Unmap().WithZone("")) })
}
