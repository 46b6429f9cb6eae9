// Parses one JSON line of a history file into an event. The parser uses the SAX interface, so that
// unknown fields allocate no tree regardless of nesting depth, and so that integer overflow can be
// detected from the number's literal text.
#include "runtime/simulation/checkers/history/event_format.hpp"

#include <nlohmann/json.hpp>

#include <array>
#include <string_view>

namespace understudy::checkers {

namespace {

/// The value of one known field of the event, as far as the parser has read it.
struct field {
  enum class kind { absent, scalar, list, invalid } kind = kind::absent;
  std::vector<history_value> items;
  std::string error;  ///< The reason why the field is invalid.
};

constexpr std::array<std::string_view, 7> field_names{"process", "type",    "f",      "key",
                                                      "value",   "time_ns", "version"};
/// The index of each field in `field_names`.
enum field_index { process, type, f, key_field, value, time_ns, version, field_count };
using fields = std::array<field, field_count>;

/// A SAX handler that collects the known fields of one JSON object. The parser calls one function
/// for each token, and stops if that function returns false.
class event_sax_handler {
 public:
  const fields& parsed_fields() const { return fields_; }
  const std::string& error() const { return error_; }

  bool null() { return add_item(history_value{}); }
  bool boolean(bool) { return reject("is true or false"); }
  bool number_integer(std::int64_t n) { return add_item(history_value{n}); }
  bool number_unsigned(std::uint64_t n) {
    if (n > static_cast<std::uint64_t>(std::numeric_limits<std::int64_t>::max()))
      return reject("does not fit into a signed 64-bit integer: write it as a string");
    return add_item(history_value{static_cast<std::int64_t>(n)});
  }
  bool number_float(double n, const std::string& literal) {
    // The parser also passes an integer here if it overflows 64 bits.
    if (literal.find_first_of(".eE") == std::string::npos)
      return reject("does not fit into a signed 64-bit integer: write it as a string");
    return add_item(number_value(n));
  }
  bool string(std::string& text) { return add_item(history_value{std::move(text)}); }
  bool binary(nlohmann::json::binary_t&) { return reject("is binary"); }

  bool start_object(std::size_t) {
    ++depth_;
    if (depth_ == 1) return true;  // This is the event itself.
    return reject("is an object");
  }
  bool start_array(std::size_t) {
    if (depth_ == 0) return fail("must be a JSON object, is a list");
    ++depth_;
    if (depth_ > 2) return reject("is a list of lists");
    if (current_ != nullptr) current_->kind = field::kind::list;
    return true;
  }
  bool end_object() {
    --depth_;
    return true;
  }
  bool end_array() {
    --depth_;
    return true;
  }
  bool key(std::string& name) {
    // Only the keys of the event itself select a field.
    if (depth_ != 1) return true;
    current_ = nullptr;
    for (std::size_t i = 0; i < field_count; ++i)
      if (field_names.at(i) == name) current_ = &fields_.at(i);
    if (current_ != nullptr && current_->kind != field::kind::absent)
      return fail(name + ": appears twice");
    return true;
  }
  bool parse_error(std::size_t column, const std::string&, const nlohmann::json::exception& e) {
    const std::string_view text{e.what()};
    if (text.find("out_of_range") != std::string_view::npos)
      return fail("a number is out of range at column " + std::to_string(column));
    return fail("is not a JSON object: syntax error at column " + std::to_string(column));
  }

 private:
  /// Stops the parser with the error `message`.
  bool fail(std::string message) {
    error_ = std::move(message);
    return false;
  }
  /// Marks the current field as invalid, and goes on. An unknown field may hold anything.
  bool reject(const char* reason) {
    if (depth_ == 0) return fail(std::string{"must be a JSON object, "} + reason);
    if (current_ == nullptr) return true;
    current_->kind = field::kind::invalid;
    if (current_->error.empty()) current_->error = reason;
    return true;
  }
  /// Stores `v` as the value of the current field, or as an item of its list.
  bool add_item(history_value v) {
    if (depth_ == 0) return fail("must be a JSON object");
    if (current_ == nullptr || current_->kind == field::kind::invalid) return true;
    if (depth_ == 1) current_->kind = field::kind::scalar;
    // Three items already make the list invalid, so further items need not be stored.
    if (current_->items.size() == 3) return true;
    current_->items.push_back(std::move(v));
    return true;
  }

  fields fields_;
  field* current_ = nullptr;  ///< The field that is being read, or null if that field is unknown.
  std::size_t depth_ = 0;     ///< 0 outside the event, 1 among its fields, and more inside a value.
  std::string error_;
};

failure invalid_event(std::string text) {
  return {errc::invalid_input, std::move(text)};
}

/// Returns the value of field `index` if the field is a scalar of type T. Otherwise returns an
/// error that includes `requirement`.
template <class T>
result<T> read_scalar(const fields& parsed, field_index index, const char* requirement) {
  const auto& entry = parsed.at(index);
  const std::string name{field_names.at(index)};
  switch (entry.kind) {
    case field::kind::absent: return invalid_event(name + ": is missing, " + requirement);
    case field::kind::invalid: return invalid_event(name + ": " + requirement + ", " + entry.error);
    case field::kind::list: return invalid_event(name + ": " + requirement + ", is a list");
    case field::kind::scalar: break;
  }
  if (const auto* found = std::get_if<T>(&entry.items[0])) return *found;
  return invalid_event(name + ": " + requirement + ", is " + to_text(entry.items[0]));
}

/// Returns true if the field exists and is not null.
bool is_present(const fields& parsed, field_index index) {
  const auto& entry = parsed.at(index);
  return entry.kind != field::kind::absent &&
         !(entry.kind == field::kind::scalar && is_null(entry.items[0]));
}

/// Reads the fields `process`, `type`, `f` and `key` into `e`. Returns the first error, or nullopt.
std::optional<failure> read_operation_fields(const fields& parsed, history_event& e) {
  const auto process_id = read_scalar<std::int64_t>(parsed, process, "must be an integer");
  if (!process_id) return process_id.error();
  e.process = *process_id;

  const auto kind = read_scalar<std::string>(parsed, type, "must be invoke, ok, fail or info");
  if (!kind) return kind.error();
  const auto known = parse_event_type(*kind);
  if (!known)
    return invalid_event("type: must be invoke, ok, fail or info, is " +
                         to_text(history_value{*kind}));
  e.type = *known;

  auto function_name = read_scalar<std::string>(parsed, f, "must be the operation's name");
  if (!function_name) return function_name.error();
  e.f = std::move(*function_name);

  // The key is optional.
  if (!is_present(parsed, key_field)) return {};
  auto object = read_scalar<std::string>(parsed, key_field, "must be a string");
  if (!object) return object.error();
  e.key = std::move(*object);
  return {};
}

/// Reads the optional fields `value`, `time_ns` and `version` into `e`. Returns the first error, or
/// nullopt.
std::optional<failure> read_value_fields(const fields& parsed, history_event& e) {
  const auto& v = parsed[value];
  if (v.kind == field::kind::invalid)
    return invalid_event("value: must be null, a number, a string or [old, new], " + v.error);
  e.value = v.items;
  e.is_pair = v.kind == field::kind::list;
  if (is_present(parsed, time_ns)) {
    const auto timestamp =
        read_scalar<std::int64_t>(parsed, time_ns, "must be an integer of nanoseconds");
    if (!timestamp) return timestamp.error();
    e.time_ns = *timestamp;
  }
  if (is_present(parsed, version)) {
    const auto number = read_scalar<std::int64_t>(parsed, version, "must be an integer");
    if (!number) return number.error();
    if (*number < 0) return invalid_event("version: must not be negative");
    e.version = static_cast<std::uint64_t>(*number);
  }
  return {};
}

}  // namespace

result<history_event> parse_json_event(const std::string& line) {
  event_sax_handler tokens;
  if (!nlohmann::json::sax_parse(line, &tokens)) return invalid_event(tokens.error());
  history_event e;
  if (auto error = read_operation_fields(tokens.parsed_fields(), e)) return *error;
  if (auto error = read_value_fields(tokens.parsed_fields(), e)) return *error;
  return e;
}

}  // namespace understudy::checkers
