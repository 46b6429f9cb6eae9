// Decodes JSON into a Cap'n Proto struct, in the format that json.hpp describes.
// 1. json_document parses the text into a flat list of values. A *position* is an index in that
//    list.
// 2. json_decoder walks the document and the compiled schema together, and sets each field. Before
//    it allocates a struct, it *charges* the size against a limit, because the input is untrusted.
// 3. For a client's request, check_key_fields() rejects an omitted field that the key depends on.
//
// The decoder's functions return false at the first error. On the way out, each level prepends its
// field or index to the error's path, as in "items[2].price".

#include "runtime/core/json/json.hpp"
#include "runtime/core/json/json_document.hpp"
#include "runtime/core/json/json_format.hpp"
#include "runtime/core/printable.hpp"
#include "runtime/core/records/compiled_schema.hpp"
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

/// Returns nullopt if `kind` is not an integer type.
std::optional<integer_range> integer_range_of(value_kind kind) {
  switch (kind) {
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
  if (const auto range = integer_range_of(type.which()))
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

/// Returns the index of the field with this JSON name. Most clients keep the order of the schema,
/// so the search begins at `expected`.
std::optional<std::size_t> find_field(const compiled_struct& layout, std::string_view name,
                                      std::size_t expected) {
  for (auto i = expected; i < layout.fields.size(); ++i)
    if (layout.fields[i].json_name == name) return i;
  for (std::size_t i = 0; i < expected; ++i)
    if (layout.fields[i].json_name == name) return i;
  return std::nullopt;
}

/// Builds a message from a json_document. A function that returns false has set the error.
class json_decoder {
 public:
  json_decoder(const json_document& document, unknown_fields unknown)
      : document_(document), unknown_(unknown) {}

  status decode(capnp::DynamicStruct::Builder out) {
    auto root = out.as<capnp::AnyStruct>();
    if (read_struct(0, *compile_schema(out.getSchema()), root)) return done{};

    // The path starts with a dot, which the message omits.
    const auto where = path_.empty() ? "the request" : path_.substr(1);
    return failure{errc::invalid_input, names_path_ ? where + ": " + error_ : error_};
  }

 private:
  using kind = json_document::kind;
  using storage = compiled_field::storage;
  /// The bits of a number, a Bool or an enum, or nullopt if the JSON value does not match.
  using scalar = std::optional<std::uint64_t>;

  bool read_struct(std::size_t position, const compiled_struct& layout,
                   capnp::AnyStruct::Builder& out) {
    if (document_[position].type != kind::object) return mismatch(position, layout.schema);

    // Names and values alternate, so the value of the name at `at` follows at `at + 1`.
    const auto siblings_begin = assigned_.size();
    std::size_t expected = 0;
    for (auto at = position + 1; at < document_[position].end; at = document_.after(at + 1)) {
      const auto name = document_.string(at);
      const auto index = find_field(layout, name, expected);
      const bool is_skipped =
          unknown_ == unknown_fields::skip && (!index || layout.fields[*index].is_embedded);
      if (is_skipped) continue;
      if (!index) return unknown_field(layout.schema, name);
      if (!assign_once(layout, *index, siblings_begin)) return false;
      if (!read_field(at + 1, layout, *index, out)) return within(fmt::format(".{}", name));
      expected = *index + 1;
    }

    // This object is finished, so only the fields of the enclosing objects remain.
    assigned_.resize(siblings_begin);
    return true;
  }

  /// Fails if the field `index` would overwrite an earlier member of the same object.
  bool assign_once(const compiled_struct& layout, std::size_t index, std::size_t siblings_begin) {
    const auto& name = layout.fields[index].json_name;
    for (const auto earlier : std::span{assigned_}.subspan(siblings_begin)) {
      if (earlier == index) return fail(fmt::format("has the field {} twice", name));
      if (std::min(earlier, index) >= layout.union_start)
        return fail(fmt::format("has both {} and {}, but a union takes only one member",
                                layout.fields[earlier].json_name, name));
    }
    assigned_.push_back(index);
    return true;
  }

  bool read_field(std::size_t position, const compiled_struct& layout, std::size_t index,
                  capnp::AnyStruct::Builder& out) {
    const auto& field = layout.fields[index];
    const bool is_member = index >= layout.union_start;
    if (is_member) layout.discriminant.set(out, index - layout.union_start);

    // A group lies inside its parent, and so takes no further memory.
    if (field.place == storage::group) return read_struct(position, *field.target, out);
    if (field.place == storage::pointer) {
      // A union may select a struct whose pointer is null.
      const bool is_null = document_[position].type == kind::null;
      if (is_member && is_null && field.kind == value_kind::STRUCT) return true;
      return read_pointer(position, field, out.getPointerSection()[field.pointer_index]);
    }

    const auto bits = read_scalar(position, field);
    if (!bits) return mismatch(position, field.type);
    field.bits.set(out, *bits ^ field.default_bits);
    return true;
  }

  bool read_pointer(std::size_t position, const compiled_field& field,
                    capnp::AnyPointer::Builder out) {
    switch (field.kind) {
      case value_kind::STRUCT: {
        if (!charge(*field.target, 1)) return false;
        auto value = field.target->init(out);
        return read_struct(position, *field.target, value);
      }
      case value_kind::LIST: return read_list(position, field, out);
      case value_kind::TEXT: return read_text(position, out) || mismatch(position, field.type);
      case value_kind::DATA:
        return read_data(position, field.encoding, out) ||
               mismatch(position, field.type, field.encoding);
      default: return mismatch(position, field.type);
    }
  }

  bool read_list(std::size_t position, const compiled_field& field,
                 capnp::AnyPointer::Builder out) {
    const auto& element = *field.element;
    if (element.kind == value_kind::ANY_POINTER || element.kind == value_kind::INTERFACE)
      return mismatch(position, element.type);
    if (document_[position].type != kind::array) return mismatch(position, field.type);

    // Each `{}` becomes a whole struct, so a short text could allocate much memory.
    const auto size = document_[position].size;
    if (element.kind == value_kind::STRUCT && !charge(*element.target, size)) return false;
    auto list = field.init_list(out, size);
    auto at = position + 1;
    for (unsigned i = 0; i < size; ++i) {
      if (!read_element(at, element, list, i)) return within(fmt::format("[{}]", i));
      at = document_.after(at);
    }
    return true;
  }

  bool read_element(std::size_t position, const compiled_field& element,
                    capnp::AnyList::Builder& list, unsigned index) {
    if (element.kind == value_kind::STRUCT) {
      auto value = list.as<capnp::List<capnp::AnyStruct>>()[index];
      return read_struct(position, *element.target, value);
    }
    if (element.place == storage::pointer)
      return read_pointer(position, element, list.as<capnp::List<capnp::AnyPointer>>()[index]);

    const auto bits = read_scalar(position, element);
    if (!bits) return mismatch(position, element.type);
    set_element_bits(list, element.bits.width, index, *bits);
    return true;
  }

  /// Counts `count` structs against the limit, before they are allocated.
  bool charge(const compiled_struct& layout, std::size_t count) {
    struct_bytes_ += count * sizeof(capnp::word) * layout.words();
    if (unknown_ == unknown_fields::skip || struct_bytes_ <= json_format::request_struct_bytes_max)
      return true;
    return fail("the objects of the request exceed the limit of 8 MiB as Cap'n Proto structs");
  }

  scalar read_scalar(std::size_t position, const compiled_field& field) const {
    const auto& value = document_[position];
    switch (field.kind) {
      case value_kind::VOID: return value.type == kind::null ? scalar{0} : std::nullopt;
      case value_kind::BOOL:
        return value.type == kind::boolean ? scalar{value.boolean} : std::nullopt;
      case value_kind::ENUM: return read_enum(position, field);
      case value_kind::FLOAT32:
      case value_kind::FLOAT64: return read_float(position, field.kind);
      default: break;
    }

    const auto range = *integer_range_of(field.kind);
    if (value.type != kind::string) return read_integer(position, range);

    // An integer may come as a string, which keeps all 64 bits exact. No one type holds both the
    // largest and the smallest value, so try both.
    const auto digits = document_.string(position);
    if (const auto n = parse_number<std::uint64_t>(digits); n && *n <= range.max) return n;
    if (const auto n = parse_number<std::int64_t>(digits); n && *n <= 0 && *n >= range.min)
      return n;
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

  scalar read_float(std::size_t position, value_kind declared) const {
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
    if (declared == value_kind::FLOAT64) return std::bit_cast<std::uint64_t>(*number);

    // A finite number must not silently become infinite.
    if (std::isfinite(*number) && std::abs(*number) >= float32_overflow) return std::nullopt;
    return std::bit_cast<std::uint32_t>(static_cast<float>(*number));
  }

  scalar read_enum(std::size_t position, const compiled_field& field) const {
    // A number can stand for an enumerant that only a newer schema has.
    if (document_[position].type != kind::string)
      return read_integer(position, range_of<std::uint16_t>);
    const auto found = std::ranges::find(field.enumerants, document_.string(position));
    if (found == field.enumerants.end()) return std::nullopt;
    return found - field.enumerants.begin();
  }

  /// Returns the bytes of a string or of an array of bytes, which are valid until the next call.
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
  bool read_text(std::size_t position, capnp::AnyPointer::Builder out) {
    const auto text = read_bytes(position);
    if (!text || (document_[position].type == kind::array && is_utf8(*text))) return false;
    text->copy(out.initAs<capnp::Text>(static_cast<unsigned>(text->size())).begin(), text->size());
    return true;
  }

  bool read_data(std::size_t position, data_encoding encoding, capnp::AnyPointer::Builder out) {
    const auto bytes = read_bytes(position);
    if (!bytes) return false;
    const auto text = kj::arrayPtr(bytes->data(), bytes->size());
    if (encoding == data_encoding::plain) {
      out.setAs<capnp::Data>(text.asBytes());
      return true;
    }

    const auto decoded =
        encoding == data_encoding::hex ? kj::decodeHex(text) : kj::decodeBase64(text);
    if (decoded.hadErrors || document_[position].type != kind::string) return false;
    out.setAs<capnp::Data>(decoded.asPtr());
    return true;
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
  std::vector<std::size_t> assigned_;  ///< The fields read so far, of all unfinished objects.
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
  if (integer_range_of(type.which())) return 7;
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
