package traits

// Place is the former name of [TenantRouting]. Released versions of the go-redis adapter use it.
//
// Deprecated: Use [TenantRouting].
type Place = TenantRouting

// NewPlace is the former name of [NewTenantRouting].
//
// Deprecated: Use [NewTenantRouting].
func NewPlace(client, driver string, log *Log) *TenantRouting {
	return NewTenantRouting(client, driver, log)
}
