#pragma once
/// The interface through which the linearizability search in frontier_search.hpp accesses the
/// operations and states of one key. Besides state transitions, the interface provides the
/// lookahead queries that the search uses for pruning.
///
/// All register and key-value operations are encoded as one of five kinds. States are small
/// integers. The special state `dead` represents all states that no remaining operation expects or
/// can distinguish.
///
/// A position is an index into the history's sequence of invocations and completions. An operation
/// with an unknown outcome (an open operation) completes at the position operation::never.

#include "runtime/simulation/checkers/history/history.hpp"
#include "runtime/simulation/checkers/models/object_model.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

namespace understudy::checkers {

/// An operation whose values are replaced by small integer IDs. The kinds `set`, `swap` and
/// `append` are called mutations.
struct encoded_operation {
  enum class kind : std::uint8_t {
    observe,      ///< A read or get that returned the value with the ID `from`.
    observe_not,  ///< A failed compare-and-set, which observed a value other than `from`.
    set,          ///< A write or put, which stores `to` regardless of the previous state.
    /// A compare-and-set that succeeded or has an unknown outcome, and replaces the value `from`
    /// with `to`.
    swap,
    append,  ///< An append of `to` to the current value.
  };
  enum kind kind = kind::observe;
  std::uint32_t from = 0;  ///< The ID of the observed or expected value, assigned by object_states.
  std::uint32_t to = 0;    ///< The ID of the stored or appended value.
  std::size_t invoked_at = 0;
  std::size_t completed_at = operation::never;
  std::size_t index = 0;  ///< The index of the operation in the history.

  bool is_mutation() const { return kind >= kind::set; }
  bool is_open() const { return completed_at == operation::never; }
  /// Returns true if the operation can be linearized only while the object holds the value `from`.
  bool expects_state() const { return kind == kind::observe || kind == kind::swap; }
};

class object_states {
 public:
  using state = std::uint32_t;
  static constexpr state dead = 0;
  virtual ~object_states() = default;

  const std::vector<encoded_operation>& operations() const { return operations_; }

  virtual state initial() const = 0;
  /// Returns the state after applying the mutation `op` to `s`, or nullopt if `op` cannot take
  /// effect in `s`.
  virtual std::optional<state> apply(state s, const encoded_operation& op) = 0;
  /// Returns true if the observation `op` returns the recorded result in state `s`.
  virtual bool is_consistent(state s, const encoded_operation& op) const = 0;
  /// Returns the history position of the latest completion of an operation that can distinguish the
  /// object state `s` from other states. Returns 0 if no such operation exists.
  virtual std::size_t last_observation(state s) const = 0;

  /// Returns true if linearizing `mutation` (a write, compare-and-set or append) may produce the
  /// object state that the operation `op` requires. False positives are allowed.
  virtual bool can_enable(const encoded_operation& mutation, const encoded_operation& op) const = 0;
  /// Returns an upper bound on the history position at which any operation that `mutation` can
  /// enable is invoked. A mutation enables an operation by producing the object state that the
  /// operation requires.
  virtual std::size_t last_enabled_invocation(const encoded_operation& mutation) const = 0;

  /// Returns true if changing the object's state from `previous` to `current` invalidates the
  /// operation `op`. That is the case if, without an unconditional write, the state that `op`
  /// expects is reachable from `previous` but not from `current`.
  virtual bool is_invalidated(state previous, state current, const encoded_operation& op) const = 0;
  /// Finds an operation that is invoked after the history position `position` and that
  /// is_invalidated() reports for the change of the object's state from `previous` to `current`.
  /// Returns nullptr if no such operation is known.
  virtual const encoded_operation* find_later_invalidated(state previous, state current,
                                                          std::size_t position) const = 0;
  /// Returns true if `mutation` can help to bring back the object state that the operation `op`
  /// expects after that state was overwritten. The mutation must be a possible first step from an
  /// unrelated state towards the expected state.
  virtual bool can_restore(const encoded_operation& mutation,
                           const encoded_operation& op) const = 0;
  /// Returns the history position of the latest invocation of a mutation that can bring back the
  /// object state that the operation `op` expects (see can_restore()).
  virtual std::size_t last_restoring_invocation(const encoded_operation& op) const = 0;

 protected:
  std::vector<encoded_operation> operations_;
};

/// Encodes the operations of `hist` with the indexes `subset` for the linearizability search, as if
/// the history ended just before the position `until`. Operations that are invoked at or after
/// `until` are omitted. Operations that complete at or after `until` get an unknown outcome.
std::unique_ptr<object_states> make_object_states(const history& hist,
                                                  const std::vector<std::size_t>& subset,
                                                  object_model model, std::size_t until);

/// Returns an encoded_operation for the operation `index` of `hist`, with only the index and the
/// positions of the invocation and the completion filled in. Returns nullopt if the operation is
/// invoked at or after the history position `until`.
std::optional<encoded_operation> encode_interval(const history& hist, std::size_t index,
                                                 std::size_t until);

}  // namespace understudy::checkers
