// Package idem declares the types that the public package and the runtime have to share, which are the
// errors and the kinds of option. The public package has an alias for each, with the comment that users read.
//
// It has the public package's name so that %T still prints *idem.Error, and is imported as api. Its import
// path is never stored; see package typename.
package idem

// An option's type determines which functions accept it, so that passing one to the wrong function usually
// doesn't compile. IfUnchanged does compile in a call, which rejects it at run time.
type (
	// OperationOption configures an operation.
	OperationOption interface{ operationOption() }

	// WrapOption configures a wrapped function or a job handler.
	WrapOption interface{ wrapOption() }

	// ExecuteOption configures a call, or every call of a wrapped function.
	ExecuteOption interface {
		WrapOption
		executeOption()
	}

	// Option configures either an operation or a call.
	Option interface {
		OperationOption
		ExecuteOption
	}

	// KeyOption selects a key's record, for a call or for an operator.
	KeyOption interface {
		ExecuteOption
		keyOption()
	}
)

// An option in another package embeds one of these types to implement its interface.
type (
	// IsOperationOption implements [OperationOption].
	IsOperationOption struct{}

	// IsWrapOption implements [WrapOption].
	IsWrapOption struct{}

	// IsExecuteOption implements [ExecuteOption].
	IsExecuteOption struct{ IsWrapOption }

	// IsOption implements [Option].
	IsOption struct {
		IsOperationOption
		IsExecuteOption
	}

	// IsKeyOption implements [KeyOption].
	IsKeyOption struct{ IsExecuteOption }
)

func (IsOperationOption) operationOption() {}
func (IsWrapOption) wrapOption()           {}
func (IsExecuteOption) executeOption()     {}
func (IsKeyOption) keyOption()             {}

// Alias is the name of an operation, and the [ExecuteOption] that selects it from a registry.
type Alias string

func (Alias) wrapOption()    {}
func (Alias) executeOption() {}

// FormerName is the result of idem.WithFormerName. A request that contains one has it in its fingerprint as
// a string.
type FormerName string

func (FormerName) wrapOption() {}

// ScopeOption is the result of idem.WithScope.
type ScopeOption interface {
	KeyOption
	Scope() string
}

// Scope returns the option that adds a scope to a key.
func Scope(scope string) KeyOption { return scopeOption(scope) }

// scopeOption is a string so that a constant scope needs no allocation. A request that contains one has
// the type's name in its fingerprint.
type scopeOption string

func (o scopeOption) Scope() string { return string(o) }
func (scopeOption) wrapOption()     {}
func (scopeOption) executeOption()  {}
func (scopeOption) keyOption()      {}
