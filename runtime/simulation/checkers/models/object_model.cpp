#include "runtime/simulation/checkers/models/object_model.hpp"

namespace understudy::checkers {

std::optional<object_model> parse_object_model(std::string_view name) {
  if (name == "register") return object_model::cas_register;
  if (name == "kv") return object_model::key_value;
  return {};
}

bool supports_operation(object_model model, std::string_view f) {
  if (model == object_model::cas_register) return f == "read" || f == "write" || f == "cas";
  return f == "get" || f == "put" || f == "append";
}

std::string_view operation_names(object_model model) {
  return model == object_model::cas_register ? "read, write or cas" : "get, put or append";
}

std::optional<register_model::state> register_model::step(const state& current,
                                                          const operation& op) const {
  if (op.f == "write") return op.input;

  // A failed cas must have found another value, and any other cas the expected one.
  if (op.f == "cas") {
    const bool matches = current == op.expected;
    const bool has_failed = op.outcome == operation_outcome::failed;
    if (has_failed && !matches) return current;
    if (!has_failed && matches) return op.input;
    return std::nullopt;
  }

  // A read must return the current value, unless its result is unknown.
  if (op.outcome == operation_outcome::open || current == op.output) return current;
  return {};
}

std::optional<std::string> kv_bytes(const history_value& v) {
  if (is_null(v)) return {};
  if (const auto* text = std::get_if<std::string>(&v)) return *text;
  return to_text(v);
}

std::optional<kv_model::state> kv_model::step(const state& current, const operation& op) const {
  if (op.f == "put") return kv_bytes(op.input);
  if (op.f == "append") return current.value_or("") + kv_bytes(op.input).value_or("");

  // A get must return the current value, unless its result is unknown. An absent key may read as
  // "".
  const auto observed = kv_bytes(op.output);
  const bool agrees = current == observed || (!current && observed == "");
  if (op.outcome == operation_outcome::open || agrees) return current;
  return {};
}

}  // namespace understudy::checkers
