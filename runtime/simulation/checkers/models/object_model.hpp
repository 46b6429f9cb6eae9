#pragma once
/// Sequential specifications of the built-in object types: a register and a key-value store. Keys
/// are independent objects, so a model's state is the state of one key.
///
/// The register supports read, write and compare-and-set (cas), and is initially null. A successful
/// cas [old, new] found `old` and stored `new`. A failed cas found a value other than `old`. Values
/// of different types are unequal, so 1 differs from "1". This model matches Porcupine's etcd
/// model.
///
/// The key-value store supports get, put and append, and each key is initially absent. Values are
/// byte strings, and a number stands for the number's text. A get of an absent key may return null
/// or "". An append to an absent key starts from "". A put of null deletes the key. This model
/// extends Porcupine's key-value model, which represents an absent key as "".

#include "runtime/simulation/checkers/history/history.hpp"

#include <concepts>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

namespace understudy::checkers {

/// Selects a built-in sequential specification.
enum class object_model {
  cas_register,  ///< A register with read, write and cas. See register_model.
  key_value,     ///< A key-value store with get, put and append. See kv_model.
};

/// Parses the model name "register" or "kv". Returns nullopt for any other name.
std::optional<object_model> parse_object_model(std::string_view name);
/// Returns true if `model` has an operation with the function name `f`.
bool supports_operation(object_model model, std::string_view f);
/// Returns the function names of `model` for error messages, such as "read, write or cas".
std::string_view operation_names(object_model model);

/// A sequential specification that check_linearizable() can use. A model provides:
///
/// - `state`, the equality-comparable type of one object's state.
/// - `initial()`, which returns the initial state.
/// - `step(state, op)`, which returns the state after `op`, or nullopt if `op` cannot produce the
///   recorded output in `state`. An open operation has no output to check.
/// - `hash(state)`, which returns a hash of the state.
template <class Model>
concept sequential_model = requires(const Model& model, const typename Model::state& state,
                                    const operation& op) {
  { model.initial() } -> std::same_as<typename Model::state>;
  { model.step(state, op) } -> std::same_as<std::optional<typename Model::state>>;
  { model.hash(state) } -> std::convertible_to<std::size_t>;
  { state == state } -> std::convertible_to<bool>;
};

/// The sequential specification of a register with read, write and compare-and-set.
struct register_model {
  /// The value of the register.
  using state = history_value;
  /// Returns the initial state, which is null.
  state initial() const { return {}; }
  /// Returns the state after `op`, or nullopt if the result of `op` contradicts `current`.
  std::optional<state> step(const state& current, const operation& op) const;
  /// Returns a hash of `s`.
  std::size_t hash(const state& s) const { return std::hash<state>{}(s); }
};

/// The sequential specification of one key of a key-value store with get, put and append.
struct kv_model {
  /// The value of the key, or nullopt if the key is absent.
  using state = std::optional<std::string>;
  /// Returns the initial state, in which the key is absent.
  state initial() const { return {}; }
  /// Returns the state after `op`, or nullopt if the result of `op` contradicts `current`.
  std::optional<state> step(const state& current, const operation& op) const;
  /// Returns a hash of `s`.
  std::size_t hash(const state& s) const { return std::hash<state>{}(s); }
};

/// Converts `v` to the byte string that a key-value store would hold. Returns nullopt if `v` is
/// null.
std::optional<std::string> kv_bytes(const history_value& v);

}  // namespace understudy::checkers
