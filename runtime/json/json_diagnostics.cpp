#include "runtime/json/json_diagnostics.hpp"

#include <capnp/compat/json.capnp.h>
#include <capnp/compat/json.h>
#include <capnp/dynamic.h>
#include <capnp/message.h>
#include <nlohmann/json.hpp>

#include <algorithm>
#include <cmath>
#include <exception>
#include <optional>
#include <tuple>

namespace understudy {

namespace {

using capnp::JsonValue;

constexpr std::uint64_t name_annotation = 0xfa5b1fd61c2e7c3d;  // $Json.name

std::string name_of(capnp::StructSchema::Field field) {
  for (auto annotation : field.getProto().getAnnotations())
    if (annotation.getId() == name_annotation) return annotation.getValue().getText().cStr();
  return field.getProto().getName().cStr();
}

/// Lists the fields of a struct, for example "has name and amount".
std::string describe_fields(capnp::StructSchema schema) {
  std::string text;
  const auto fields = schema.getFields();
  for (unsigned i = 0; i < fields.size(); ++i)
    text += (i == 0 ? "" : i + 1 == fields.size() ? " and " : ", ") + name_of(fields[i]);
  return text.empty() ? "has no fields" : "has " + text;
}

std::string display_name(capnp::StructSchema schema) {
  return schema.getShortDisplayName().cStr();
}

constexpr double number_max = 9007199254740991.0;  // 2^53 - 1

/// Returns the inclusive range of JSON numbers that an integer type accepts, or nullopt if `type`
/// is not an integer type.
std::optional<std::pair<double, double>> integer_range(capnp::Type type) {
  const auto of_signed = [](double end) { return std::pair{-end, end - 1}; };
  switch (type.which()) {
    case capnp::schema::Type::INT8: return of_signed(0x1p7);
    case capnp::schema::Type::INT16: return of_signed(0x1p15);
    case capnp::schema::Type::INT32: return of_signed(0x1p31);
    case capnp::schema::Type::INT64: return std::pair{-number_max, number_max};
    case capnp::schema::Type::UINT8: return std::pair{0.0, 0x1p8 - 1};
    case capnp::schema::Type::UINT16: return std::pair{0.0, 0x1p16 - 1};
    case capnp::schema::Type::UINT32: return std::pair{0.0, 0x1p32 - 1};
    case capnp::schema::Type::UINT64: return std::pair{0.0, number_max};
    default: return std::nullopt;
  }
}

std::string describe_integer_type(capnp::Type type) {
  const auto [low, high] = *integer_range(type);
  if (high == number_max)
    return std::string{"an integer"} + (low < 0 ? "" : " of at least 0") +
           " (beyond 2^53 in double quotes)";
  return "an integer from " + std::to_string(static_cast<std::int64_t>(low)) + " to " +
         std::to_string(static_cast<std::int64_t>(high));
}

/// Describes the JSON values that a field of `type` accepts.
std::string describe_type(capnp::Type type) {
  if (integer_range(type)) return describe_integer_type(type);
  switch (type.which()) {
    case capnp::schema::Type::VOID: return "null";
    case capnp::schema::Type::BOOL: return "true or false";
    case capnp::schema::Type::TEXT: return "a string";
    case capnp::schema::Type::DATA: return "a string or an array of bytes (0 to 255)";
    case capnp::schema::Type::LIST: return "an array";
    case capnp::schema::Type::STRUCT: return "an object";
    case capnp::schema::Type::ENUM: {
      std::string names;
      for (auto each : type.asEnum().getEnumerants())
        names += (names.empty() ? "" : ", ") + std::string{each.getProto().getName().cStr()};
      return "one of the strings " + names;
    }
    default: return "a number";
  }
}

bool is_byte(JsonValue::Reader value) {
  return value.isNumber() && value.getNumber() >= 0 && value.getNumber() <= 255 &&
         value.getNumber() == std::trunc(value.getNumber());
}

/// Returns true if the JSON string `text` can represent a value of `type`, such as a quoted integer
/// or an enumerant name.
bool is_valid_string_for(std::string_view text, capnp::Type type) {
  if (type.isEnum()) return type.asEnum().findEnumerantByName(std::string{text}.c_str()) != nullptr;
  const auto range = integer_range(type);
  if (!range) return true;
  if (text.starts_with('-') && range->first < 0) text.remove_prefix(1);
  return !text.empty() && text.find_first_not_of("0123456789") == text.npos;
}

bool matches_type(JsonValue::Reader value, capnp::Type type) {
  if (type.isVoid()) return value.isNull();
  if (type.isStruct()) return value.isObject();
  if (type.isList()) return value.isArray();
  if (type.isText()) return value.isString();
  if (type.isBool()) return value.isBoolean();
  if (type.isData()) {
    if (!value.isArray()) return value.isString();
    for (auto each : value.getArray())
      if (!is_byte(each)) return false;
    return true;
  }
  if (value.isString()) return is_valid_string_for(value.getString().cStr(), type);
  if (!value.isNumber()) return false;
  const auto range = integer_range(type);
  const auto number = value.getNumber();
  return !range ||
         (number == std::trunc(number) && number >= range->first && number <= range->second);
}

std::string excerpt(JsonValue::Reader value) {
  constexpr std::size_t shown_max = 60;
  const auto text = capnp::JsonCodec{}.encodeRaw(value);
  const std::string all{text.begin(), text.size()};
  if (all.size() <= shown_max) return all;
  auto end = shown_max;
  while (end > 0 && (all[end] & 0xc0) == 0x80) --end;  // Do not split a UTF-8 character.
  return all.substr(0, end) + "...";
}

std::string find_schema_error(JsonValue::Reader value, capnp::Type type, const std::string& path);

std::string find_schema_error(JsonValue::Reader value, capnp::StructSchema schema,
                              const std::string& path) {
  for (auto member : value.getObject()) {
    const std::string name = member.getName().cStr();
    std::optional<capnp::StructSchema::Field> match;
    for (auto field : schema.getFields())
      if (name_of(field) == name) match = field;
    if (!match)
      return display_name(schema) + " has no field " + name + ": it " + describe_fields(schema);
    const auto nested_error = find_schema_error(member.getValue(), match->getType(),
                                                path.empty() ? name : path + "." + name);
    if (!nested_error.empty()) return nested_error;
  }
  return {};
}

std::string find_schema_error(JsonValue::Reader value, capnp::Type type, const std::string& path) {
  if (!matches_type(value, type))
    return path + ": must be " + describe_type(type) + ", is " + excerpt(value);
  if (type.isStruct()) return find_schema_error(value, type.asStruct(), path);
  if (!type.isList()) return {};
  unsigned i = 0;
  for (auto each : value.getArray()) {
    const auto element_path = path + "[" + std::to_string(i++) + "]";
    if (auto nested_error = find_schema_error(each, type.asList().getElementType(), element_path);
        !nested_error.empty())
      return nested_error;
  }
  return {};
}

/// Describes the first syntax error and its position, or returns an empty string for valid JSON.
/// Cap'n Proto's parser reports no positions.
std::string find_syntax_error(std::string_view json) try {
  if (json.find_first_not_of(" \t\r\n") == json.npos)
    return "empty input: expected a JSON object, {...}";
  std::ignore = nlohmann::json::parse(json);
  return {};
} catch (const nlohmann::json::parse_error& e) {
  // Omit the quoted input, which may be long and may end inside a UTF-8 character.
  const std::string_view text = e.what();
  const auto description = text.substr(0, text.find("; last read: "));
  return std::string{description.substr(description.find("line "))};
}

bool has_member(JsonValue::Reader object, const std::string& name) {
  for (auto member : object.getObject())
    if (member.getName() == name) return true;
  return false;
}

/// Sets `field` to a non-default value, to test whether the field affects the record key. Returns
/// false if the field's type is not text, data or an integer.
bool set_probe_value(capnp::DynamicStruct::Builder builder, capnp::StructSchema::Field field) {
  const auto type = field.getType();
  if (type.isText())
    builder.set(field, "another");
  else if (type.isData())
    builder.set(field, capnp::Data::Reader{reinterpret_cast<const kj::byte*>("another"), 7});
  else if (integer_range(type))
    builder.set(field, 7);
  else
    return false;
  return true;
}

}  // namespace

std::string diagnose_json(std::string_view json, capnp::StructSchema schema) try {
  if (auto syntax_error = find_syntax_error(json); !syntax_error.empty()) return syntax_error;
  capnp::JsonCodec parser;
  parser.setMaxNestingDepth(32);
  capnp::MallocMessageBuilder arena;
  auto value = arena.initRoot<JsonValue>();
  parser.decodeRaw({json.data(), json.size()}, value);
  return value.isObject() ? find_schema_error(value, schema, "")
                          : find_schema_error(value, capnp::Type{schema}, "the request");
} catch (const std::exception&) {
  return {};
}

std::string find_missing_key_field(JsonValue::Reader json, const service::request_type& type,
                                   capnp::AnyPointer::Reader request) {
  if (!type.keys_of) return {};
  const auto keys = type.keys_of(request).keys;
  for (auto field : type.request.getNonUnionFields()) {
    const auto name = name_of(field);
    if (has_member(json, name)) continue;
    capnp::MallocMessageBuilder other;
    other.setRoot(request);
    if (!set_probe_value(other.getRoot<capnp::DynamicStruct>(type.request), field)) continue;
    try {
      if (type.keys_of(other.getRoot<capnp::AnyPointer>().asReader()).keys == keys) continue;
    } catch (const std::exception&) {
      return {};  // The service's key function does not accept the probe value.
    }
    return name + " is missing: the field identifies the record that the request accesses. " +
           display_name(type.request) + " " + describe_fields(type.request);
  }
  return {};
}

}  // namespace understudy
