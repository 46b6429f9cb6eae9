// Decodes JSON into a Cap'n Proto struct, in the format that json.hpp describes.
// 1. json_document parses the text into a flat list of values. A *position* is an index in that
//    list.
// 2. json_decoder walks the document and the schema together, and sets each field. Before it
//    allocates a struct, it *charges* the size against a limit, because the input is untrusted.
// 3. For a client's request, check_key_fields() rejects an omitted field that the key depends on.
//
// The decoder's functions return false at the first error. On the way out, each level prepends its
// field or index to the error's path, as in "items[2].price".

#include "runtime/core/json/json.hpp"
#include "runtime/core/json/json_document.hpp"
#include "runtime/core/json/json_format.hpp"
#include "runtime/core/printable.hpp"
#include "runtime/core/records/unknown_fields.hpp"
#include "runtime/core/strings.hpp"

#include <fmt/format.h>
#include <kj/encoding.h>

#include <algorithm>
#include <cmath>
#include <exception>
#include <limits>
#include <optional>
#include <utility>
#include <vector>

namespace understudy {

namespace {

using json_format::data_encoding;
using json_format::request_depth_max;
using schema_field = capnp::StructSchema::Field;

struct integer_range {
  std::int64_t min;
  std::uint64_t max;
};

template <class Integer>
constexpr integer_range range_of{std::numeric_limits<Integer>::min(),
                                 std::numeric_limits<Integer>::max()};

/// Returns nullopt if `type` is not an integer type.
std::optional<integer_range> integer_range_of(capnp::Type type) {
  switch (type.which()) {
    case capnp::schema::Type::INT8: return range_of<std::int8_t>;
    case capnp::schema::Type::INT16: return range_of<std::int16_t>;
    case capnp::schema::Type::INT32: return range_of<std::int32_t>;
    case capnp::schema::Type::INT64: return range_of<std::int64_t>;
    case capnp::schema::Type::UINT8: return range_of<std::uint8_t>;
    case capnp::schema::Type::UINT16: return range_of<std::uint16_t>;
    case capnp::schema::Type::UINT32: return range_of<std::uint32_t>;
    case capnp::schema::Type::UINT64: return range_of<std::uint64_t>;
    default: return std::nullopt;
  }
}

std::string display_name(capnp::StructSchema schema) {
  return schema.getShortDisplayName().cStr();
}

/// Lists the fields of a struct, for example "has name and amount".
std::string describe_fields(capnp::StructSchema schema) {
  std::string text;
  const auto fields = schema.getFields();
  for (unsigned i = 0; i < fields.size(); ++i) {
    const bool is_last = i + 1 == fields.size();
    if (i > 0) text += is_last ? " and " : ", ";
    text += json_format::name_of(fields[i]);
  }
  return text.empty() ? "has no fields" : "has " + text;
}

/// Describes the JSON values that a field of `type` accepts.
std::string describe_type(capnp::Type type, data_encoding encoding) {
  if (type.isInt64()) return "an integer (beyond 2^53 in double quotes)";
  if (type.isUInt64()) return "an integer of at least 0 (beyond 2^53 in double quotes)";
  if (const auto range = integer_range_of(type))
    return fmt::format("an integer from {} to {}", range->min, range->max);
  if (encoding == data_encoding::base64) return "a Base64 string";
  if (encoding == data_encoding::hex) return "a string of hexadecimal digits";
  switch (type.which()) {
    case capnp::schema::Type::VOID: return "null";
    case capnp::schema::Type::BOOL: return "true or false";
    case capnp::schema::Type::FLOAT32: return "a number from -3.4e38 to 3.4e38";
    case capnp::schema::Type::FLOAT64: return "a number";
    case capnp::schema::Type::TEXT: return "a string";
    case capnp::schema::Type::DATA: return "a string or an array of bytes (0 to 255)";
    case capnp::schema::Type::LIST: return "an array";
    case capnp::schema::Type::STRUCT: return "an object";
    case capnp::schema::Type::ENUM: {
      std::string names;
      for (const auto each : type.asEnum().getEnumerants())
        names.append(names.empty() ? "" : ", ").append(json_format::name_of(each));
      return "one of the strings " + names;
    }
    default: return "omitted, because an AnyPointer or an interface has no JSON form";
  }
}

/// Returns the field with this JSON name. A zero byte must follow `name`.
std::optional<schema_field> find_field(capnp::StructSchema schema, std::string_view name) {
  // Most fields have the same name in JSON, and the schema finds those by a binary search.
  KJ_IF_MAYBE (field, schema.findFieldByName({name.data(), name.size()}))
    if (json_format::name_of(*field) == name) return *field;
  for (const auto renamed : schema.getFields())
    if (json_format::name_of(renamed) == name) return renamed;
  return std::nullopt;
}

/// Builds a message from a json_document. A function that returns false has set the error.
class json_decoder {
 public:
  json_decoder(const json_document& document, unknown_fields unknown)
      : document_(document), unknown_(unknown) {}

  status decode(capnp::DynamicStruct::Builder out) {
    if (read_struct(0, out)) return done{};

    // The path starts with a dot, which the message omits.
    const auto where = path_.empty() ? "the request" : path_.substr(1);
    return failure{errc::invalid_input, names_path_ ? where + ": " + error_ : error_};
  }

 private:
  using kind = json_document::kind;
  using scalar = std::optional<capnp::DynamicValue::Reader>;

  bool read_struct(std::size_t position, capnp::DynamicStruct::Builder out) {
    const auto schema = out.getSchema();
    if (document_[position].type != kind::object) return mismatch(position, schema);

    // Names and values alternate, so the value of the name at `at` follows at `at + 1`.
    const auto siblings_begin = assigned_.size();
    for (auto at = position + 1; at < document_[position].end; at = document_.after(at + 1)) {
      const auto name = document_.string(at);
      const auto field = find_field(schema, name);
      const bool is_skipped =
          unknown_ == unknown_fields::skip && (!field || json_format::is_embedded(*field));
      if (is_skipped) continue;
      if (!field) return unknown_field(schema, name);
      if (!assign_once(*field, siblings_begin)) return false;
      if (!read_value(at + 1, field->getType(), out, *field))
        return within(fmt::format(".{}", name));
    }

    // This object is finished, so only the fields of the enclosing objects remain.
    assigned_.resize(siblings_begin);
    return true;
  }

  /// Fails if `field` would overwrite an earlier member of the same object.
  bool assign_once(const schema_field& field, std::size_t siblings_begin) {
    const bool is_in_union = json_format::is_union_member(field);
    for (auto i = siblings_begin; i < assigned_.size(); ++i) {
      if (assigned_[i] == field)
        return fail(fmt::format("has the field {} twice", json_format::name_of(field)));
      if (is_in_union && json_format::is_union_member(assigned_[i]))
        return fail(fmt::format("has both {} and {}, but a union takes only one member",
                                json_format::name_of(assigned_[i]), json_format::name_of(field)));
    }
    assigned_.push_back(field);
    return true;
  }

  /// Stores the value at `position` in a field of a struct, or in an element of a list.
  template <class Parent, class Slot>
  bool read_value(std::size_t position, capnp::Type type, Parent& parent, const Slot& slot) {
    if (type.isStruct()) return read_nested(position, type.asStruct(), parent, slot);

    if (type.isList()) {
      const auto element = type.asList().getElementType();
      const auto size = document_[position].size;
      if (element.isAnyPointer() || element.isInterface()) return mismatch(position, element);
      if (document_[position].type != kind::array) return mismatch(position, type);

      // Each `{}` becomes a whole struct, so a short text could allocate much memory.
      if (element.isStruct() && !charge(element.asStruct(), size)) return false;
      return read_list(position, element,
                       parent.init(slot, size).template as<capnp::DynamicList>());
    }

    const auto encoding = type.isData() ? json_format::encoding_of(slot) : data_encoding::plain;
    const auto value = read_scalar(position, type, encoding);
    if (!value) return mismatch(position, type, encoding);
    parent.set(slot, *value);
    return true;
  }

  /// Reads a struct or a group into a field of `parent`.
  bool read_nested(std::size_t position, capnp::StructSchema schema,
                   capnp::DynamicStruct::Builder& parent, const schema_field& field) {
    // A union may select a member whose pointer is null.
    const bool is_pointer = field.getProto().isSlot();
    const bool is_null = document_[position].type == kind::null;
    if (is_pointer && is_null && json_format::is_union_member(field)) {
      parent.clear(field);  // Also selects the member.
      return true;
    }

    // A group lies inside its parent, and so takes no further memory.
    if (is_pointer && !charge(schema, 1)) return false;
    return read_struct(position, parent.init(field).as<capnp::DynamicStruct>());
  }

  /// Reads a struct into an element of a list, which read_value() has already charged.
  bool read_nested(std::size_t position, capnp::StructSchema, capnp::DynamicList::Builder& parent,
                   unsigned index) {
    return read_struct(position, parent[index].as<capnp::DynamicStruct>());
  }

  bool read_list(std::size_t position, capnp::Type element, capnp::DynamicList::Builder out) {
    auto at = position + 1;
    for (unsigned i = 0; i < out.size(); ++i) {
      if (!read_value(at, element, out, i)) return within(fmt::format("[{}]", i));
      at = document_.after(at);
    }
    return true;
  }

  /// Counts `count` structs against the limit, before they are allocated.
  bool charge(capnp::StructSchema schema, std::size_t count) {
    struct_bytes_ += count * sizeof(capnp::word) * json_format::words_of(schema);
    if (unknown_ == unknown_fields::skip || struct_bytes_ <= json_format::request_struct_bytes_max)
      return true;
    return fail("the objects of the request exceed the limit of 8 MiB as Cap'n Proto structs");
  }

  /// Returns nullopt if the value does not match `type`. Text and Data are valid until the next
  /// call.
  scalar read_scalar(std::size_t position, capnp::Type type, data_encoding encoding) {
    const auto& value = document_[position];
    if (type.isVoid() && value.type == kind::null) return scalar{capnp::VOID};
    if (type.isBool() && value.type == kind::boolean) return scalar{value.boolean};
    if (type.isText()) return read_text(position);
    if (type.isData()) return read_data(position, encoding);
    if (type.isEnum()) return read_enum(position, type.asEnum());
    if (type.isFloat32() || type.isFloat64()) return read_float(position, type);

    const auto range = integer_range_of(type);
    if (!range) return std::nullopt;
    if (value.type != kind::string) return read_integer(position, *range);

    // An integer may come as a string, which keeps all 64 bits exact. No one type holds both the
    // largest and the smallest value, so try both.
    const auto digits = document_.string(position);
    if (const auto n = parse_number<std::uint64_t>(digits); n && *n <= range->max)
      return scalar{*n};
    if (const auto n = parse_number<std::int64_t>(digits); n && *n <= 0 && *n >= range->min)
      return scalar{*n};
    return std::nullopt;
  }

  /// Rejects a number from 2^53 on, because the client may already have rounded the number.
  std::optional<std::int64_t> read_integer(std::size_t position, integer_range range) const {
    constexpr std::int64_t exact_max = json_format::number_max;
    const auto number = document_.integer(position);
    if (!number || *number < -exact_max || *number > exact_max) return std::nullopt;
    if (*number < range.min || std::cmp_greater(*number, range.max)) return std::nullopt;
    return number;
  }

  scalar read_float(std::size_t position, capnp::Type type) const {
    // The least number that rounds to infinity as a Float32.
    constexpr double float32_overflow = 0x1.ffffffp127;
    const auto& value = document_[position];
    std::optional<double> number;
    switch (value.type) {
      case kind::integer: number = static_cast<double>(value.integer); break;
      case kind::number: number = value.number; break;
      case kind::string:
        // JSON has no numbers for "NaN", "Infinity" and "-Infinity".
        number = parse_number<double>(document_.string(position));
        break;
      case kind::null:
        // to_json_document() writes NaN as null.
        if (unknown_ == unknown_fields::skip) number = std::numeric_limits<double>::quiet_NaN();
        break;
      default: break;
    }
    if (!number) return std::nullopt;

    // A finite number must not silently become infinite.
    const bool exceeds_float32 = std::isfinite(*number) && std::abs(*number) >= float32_overflow;
    if (type.isFloat32() && exceeds_float32) return std::nullopt;
    return number;
  }

  scalar read_enum(std::size_t position, capnp::EnumSchema schema) const {
    // A number can stand for an enumerant that only a newer schema has.
    if (const auto number = read_integer(position, range_of<std::uint16_t>))
      return scalar{capnp::DynamicEnum{schema, static_cast<std::uint16_t>(*number)}};
    if (document_[position].type != kind::string) return std::nullopt;
    for (const auto each : schema.getEnumerants())
      if (json_format::name_of(each) == document_.string(position))
        return scalar{capnp::DynamicEnum{each}};
    return std::nullopt;
  }

  /// Returns the bytes of a string or of an array of bytes. A zero byte follows the result.
  std::optional<std::string_view> read_bytes(std::size_t position) {
    if (document_[position].type == kind::string) return document_.string(position);
    if (document_[position].type != kind::array) return std::nullopt;
    bytes_.clear();
    for (auto at = position + 1; at < document_[position].end; ++at) {
      const auto byte = read_integer(at, range_of<std::uint8_t>);
      if (!byte) return std::nullopt;
      bytes_ += static_cast<char>(*byte);
    }
    return bytes_;
  }

  /// Accepts an array only for text that no string can hold. Any other array is a client's mistake.
  scalar read_text(std::size_t position) {
    const auto text = read_bytes(position);
    if (!text || (document_[position].type == kind::array && is_utf8(*text))) return std::nullopt;
    return scalar{capnp::Text::Reader{text->data(), text->size()}};
  }

  scalar read_data(std::size_t position, data_encoding encoding) {
    auto bytes = read_bytes(position);
    if (!bytes) return std::nullopt;
    if (encoding != data_encoding::plain) {
      const auto text = kj::arrayPtr(bytes->data(), bytes->size());
      const auto decoded =
          encoding == data_encoding::hex ? kj::decodeHex(text) : kj::decodeBase64(text);
      if (decoded.hadErrors || document_[position].type != kind::string) return std::nullopt;
      bytes = bytes_.assign(decoded.begin(), decoded.end());
    }
    return scalar{capnp::Data::Reader{kj::arrayPtr(bytes->data(), bytes->size()).asBytes()}};
  }

  // -- Errors. Each function returns false, so that its caller can return the result.

  bool fail(std::string text) {
    error_ = std::move(text);
    return false;
  }
  bool mismatch(std::size_t position, capnp::Type type,
                data_encoding encoding = data_encoding::plain) {
    return fail("must be " + describe_type(type, encoding) + ", is " + document_.excerpt(position));
  }
  bool unknown_field(capnp::StructSchema schema, std::string_view name) {
    constexpr std::size_t shown_max = 100;
    names_path_ = false;
    return fail(fmt::format("{} has no field {}: it {}", display_name(schema),
                            printable(name.substr(0, shown_max)), describe_fields(schema)));
  }
  /// Prepends one step to the path of the error, while the calls return.
  bool within(const std::string& step) {
    path_.insert(0, step);
    return false;
  }

  const json_document& document_;
  unknown_fields unknown_;
  std::vector<schema_field> assigned_;  ///< The fields read so far, of all unfinished objects.
  std::size_t struct_bytes_ = 0;
  std::string bytes_;  ///< Holds the latest Text or Data that was not a plain string.
  std::string error_;
  std::string path_;  ///< The place of the error, such as ".items[3].name".
  bool names_path_ = true;
};

/// Returns true if the root of `document`, which must be an object, has the member `name`.
bool has_member(const json_document& document, std::string_view name) {
  for (std::size_t at = 1; at < document[0].end; at = document.after(at + 1))
    if (document.string(at) == name) return true;
  return false;
}

/// Returns a value other than the usual default, to test whether a field affects the record key.
/// Returns nullopt if `type` is not text, data or an integer.
std::optional<capnp::DynamicValue::Reader> probe_value(capnp::Type type) {
  const capnp::Text::Reader text = "another";
  if (type.isText()) return text;
  if (type.isData()) return capnp::Data::Reader{text.asBytes()};
  if (integer_range_of(type)) return 7;
  return std::nullopt;
}

}  // namespace

status check_key_fields(const service::request_type& type, capnp::AnyPointer::Reader request,
                        const std::function<bool(const schema_field&)>& is_given) {
  if (!type.keys_of) return done{};

  // The key function is opaque, so find the fields that it reads by experiment: if another value in
  // an omitted field changes the key, the client has forgotten that field.
  const auto keys = type.keys_of(request).keys;
  for (const auto field : type.request.getNonUnionFields()) {
    const auto name = json_format::name_of(field);
    const auto probe = probe_value(field.getType());
    if (!probe || is_given(field)) continue;

    capnp::MallocMessageBuilder other;
    other.setRoot(request);
    other.getRoot<capnp::DynamicStruct>(type.request).set(field, *probe);
    try {
      if (type.keys_of(other.getRoot<capnp::AnyPointer>().asReader()).keys == keys) continue;
    } catch (const std::exception&) {
      return done{};  // The service's key function does not accept the probe value.
    }
    return failure{errc::invalid_input,
                   fmt::format("{} is missing: the field identifies the record that the request "
                               "accesses. {} {}",
                               name, display_name(type.request), describe_fields(type.request))};
  }
  return done{};
}

status from_json(std::string_view text, capnp::DynamicStruct::Builder out, unknown_fields unknown) {
  const auto document = json_document::parse(
      text, unknown == unknown_fields::reject ? request_depth_max : json_format::depth_max);
  if (!document) return document.error();
  return json_decoder{*document, unknown}.decode(out);
}

status from_json(std::string_view text, capnp::DynamicStruct::Builder out) {
  if (auto decoded = from_json(text, out, unknown_fields::reject); !decoded) return decoded;
  return check_numbers(out.asReader());
}

status check_numbers(capnp::DynamicStruct::Reader request) {
  // The decoder has refused unknown fields, so a fault is a number.
  const auto fault = find_fault_of_request(request.getSchema(), request.as<capnp::AnyStruct>());
  if (fault) return failure{errc::invalid_input, non_finite_text(fault->part)};
  return done{};
}

status from_json_body(std::string_view body, capnp::DynamicStruct::Builder out) {
  if (!body.empty()) return from_json(body, out, unknown_fields::reject);
  const auto schema = out.getSchema();
  if (schema.getFields().size() == 0) return done{};
  return failure{errc::invalid_input, std::string{"the body is missing; send the fields of "} +
                                          schema.getShortDisplayName().cStr() +
                                          " as a JSON object, or {} for their defaults"};
}

status request_from_json(std::string_view text, const service::request_type& type,
                         capnp::MessageBuilder& out) {
  if (text.empty()) return from_json_body(text, out.initRoot<capnp::DynamicStruct>(type.request));
  const auto document = json_document::parse(text, request_depth_max);
  if (!document) return document.error();
  const auto root = out.initRoot<capnp::DynamicStruct>(type.request);
  if (auto decoded = json_decoder{*document, unknown_fields::reject}.decode(root); !decoded)
    return decoded;

  // Only the JSON text tells an omitted field from one that has its default value.
  return check_key_fields(type, out.getRoot<capnp::AnyPointer>(), [&](const auto& field) {
    return has_member(*document, json_format::name_of(field));
  });
}

}  // namespace understudy
