// The first half of this file describes a program: layout_collector walks the Cap'n Proto schema of
// each stored type, and turns it into *layouts*. A layout lists the fields of one struct, enum or
// list by their ordinals, and refers to nested types by their index in the program's list. The
// second half encodes and decodes a catalog.

#include "actors/cluster/schemas/schema_catalog.hpp"

#include <understudy/service.hpp>

#include "runtime/service/hidden_keys.hpp"

#include <capnp/dynamic.h>
#include <capnp/message.h>
#include <capnp/serialize-packed.h>
#include <fmt/format.h>
#include <kj/io.h>
#include <xxhash.h>

#include <algorithm>
#include <array>

#include "messages/schema_catalog.capnp.h"

namespace understudy {

namespace {

/// Returns the name under which the catalog compares `type`. A nested layout has the details.
std::string catalog_type_name(capnp::Type type) {
  // In the order of capnp::schema::Type::Which.
  constexpr std::array names{"Void",    "Bool",    "Int8",      "Int16",     "Int32",
                             "Int64",   "UInt8",   "UInt16",    "UInt32",    "UInt64",
                             "Float32", "Float64", "Text",      "Data",      "List",
                             "enum",    "struct",  "interface", "AnyPointer"};
  // Cap'n Proto lets a list of structs replace any other list, except a list of bits. That list
  // therefore has a name of its own.
  if (type.isList() && type.asList().getElementType().isBool()) return "List(Bool)";
  return names.at(type.which());
}

/// Returns the text of a field's default value, or "" for zero and for a null pointer.
std::string catalog_default(capnp::schema::Value::Reader value) {
  const capnp::DynamicStruct::Reader dynamic = value;
  const auto member = KJ_ASSERT_NONNULL(dynamic.which());
  if (!dynamic.has(member, capnp::HasMode::NON_DEFAULT)) return {};
  if (!member.getType().isAnyPointer()) {
    const std::string text = kj::str(dynamic.get(member)).cStr();
    return text == "\"\"" ? "" : text;
  }

  // A struct or a list has no short text, so its canonical encoding is hashed.
  const auto words = capnp::AnyStruct::Reader{value}.canonicalize();
  return fmt::format("a value with the hash {:x}",
                     XXH3_64bits(words.begin(), words.asBytes().size()));
}

/// Adds stored types to a program_schemas, and describes each nested type once.
class layout_collector {
 public:
  explicit layout_collector(program_schemas& program) : program_(program) {}

  void add(stored_type key, capnp::StructSchema type) {
    program_.types.emplace(std::move(key), layout_of(type));
  }

 private:
  /// Returns the layout of a struct, of an enum, or of the elements of a list.
  std::uint32_t layout_of(capnp::Type type) {
    if (type.isList() && type.asList().getElementType().isStruct())
      type = type.asList().getElementType();
    const auto index = static_cast<std::uint32_t>(std::ranges::find(known_, type) - known_.begin());
    if (index < known_.size()) return index;

    // Reserve the index before describing the fields, because the type may contain itself.
    known_.push_back(type);
    program_.layouts.emplace_back();
    type_layout layout;
    if (type.isStruct()) {
      layout.name = type.asStruct().getShortDisplayName().cStr();
      add_fields(layout, type.asStruct(), "", "");
    } else if (type.isEnum()) {
      layout.name = type.asEnum().getShortDisplayName().cStr();
      for (const auto each : type.asEnum().getEnumerants())
        layout.fields[each.getOrdinal()] = {each.getProto().getName()};
    } else {
      // Any other list is described like a struct with one unnamed field. That allows the change
      // from a list of T to a list of structs that begin with a T.
      layout.fields[0] = field_of("", type.asList().getElementType());
      layout.name = layout.fields[0].type;
    }
    program_.layouts[index] = std::move(layout);
    return index;
  }

  field_layout field_of(std::string name, capnp::Type type) {
    field_layout field{std::move(name), catalog_type_name(type)};
    if (type.isStruct() || type.isEnum() || field.type == "List") field.layout = layout_of(type);
    return field;
  }

  /// Adds the fields of `group`, with those of its nested groups. `outer_case` is the union_case
  /// that selects the group.
  void add_fields(type_layout& layout, capnp::StructSchema group, const std::string& prefix,
                  const std::string& outer_case) {
    for (const auto each : group.getFields()) {
      const auto proto = each.getProto();
      const auto name = prefix + proto.getName().cStr();

      // Record which case of a union selects the field. The first case has the tag 0, and counts as
      // no union, because Cap'n Proto lets a field become the first member of a new union.
      auto union_case = outer_case;
      if (const auto tag = proto.getDiscriminantValue();
          tag != 0 && tag != capnp::schema::Field::NO_DISCRIMINANT)
        union_case +=
            fmt::format("{}={};", group.getProto().getStruct().getDiscriminantOffset(), tag);
      if (proto.isGroup()) {
        add_fields(layout, each.getType().asStruct(), name + ".", union_case);
        continue;
      }
      auto field = field_of(name, each.getType());
      field.offset = proto.getSlot().getOffset();
      field.union_case = std::move(union_case);
      field.default_value = catalog_default(proto.getSlot().getDefaultValue());
      layout.fields[proto.getOrdinal().getExplicit()] = std::move(field);
    }
  }

  program_schemas& program_;
  std::vector<capnp::Type> known_;  ///< The type of each layout.
};

/// Adds the type of each kind of record that the service `from` stores.
void collect_records(layout_collector& layouts, const service& from) {
  auto kinds = from.kinds().all();
  // Skip the runtime's own records, and a kind that the program neither names nor uses.
  std::erase_if(kinds, [](const record_kinds::kind& each) {
    return each.name == entities::hidden_kind || !(each.has_name || each.is_used);
  });
  // Only their type ids distinguish several kinds without a name.
  const bool needs_ids = std::ranges::count(kinds, "", &record_kinds::kind::name) > 1;
  for (const auto& each : kinds)
    if (each.name.empty())
      layouts.add({from.name(), "the records", needs_ids ? each.type.getProto().getId() : 0},
                  each.type);
    else  // Also the state of an entity type, which is a kind with the entity's name.
      layouts.add({from.name(), fmt::format("the state of \"{}\"", each.name)}, each.type);
}

/// Adds the table rows, the messages and the replies of an entity type or an effect.
void collect_receiver(layout_collector& layouts, const std::string& service_name,
                      const detail::receiver_info& from) {
  for (const auto& each : from.tables)
    layouts.add({service_name, fmt::format("the table \"{}\" of \"{}\"", each.name, from.name)},
                each.row);
  for (const auto& each : from.handlers) {
    // A read-only request is never stored, and an answer is described as a reply.
    if (each.is_answer || each.is_read_only) continue;
    layouts.add({service_name, fmt::format("a message to \"{}\"", from.name), each.type()},
                each.request);
    layouts.add({service_name, fmt::format("a reply of \"{}\"", from.name), each.type()},
                each.reply);
  }

  // A send to a plain actor is stored by its sender, and so is the reply.
  if (from.usage == nullptr) return;
  for (const auto& [request, reply] : from.usage->actor_messages) {
    const auto id = request.getProto().getId();
    layouts.add({service_name, "a message to an actor", id}, request);
    layouts.add({service_name, "a reply of an actor", reply.getProto().getId()}, reply);
  }
}

void write_catalog_names(const stored_names& names, message::SchemaCatalog::Program::Builder to) {
  auto list = to.initNames(static_cast<unsigned>(names.size()));
  for (unsigned i = 0; const auto& [key, use] : names) {
    auto out = list[i++];
    out.setService(key.service);
    out.setPart(static_cast<std::uint8_t>(key.part));
    out.setOwner(key.owner);
    out.setName(key.name);
    out.setLabel(use.label);
    out.setIsStored(use.is_stored);
    auto values = out.initValues(static_cast<unsigned>(use.values.size()));
    for (unsigned j = 0; j < values.size(); ++j) values.set(j, use.values[j]);
  }
}

stored_names read_catalog_names(message::SchemaCatalog::Program::Reader from) {
  stored_names names;
  for (const auto each : from.getNames()) {
    auto& use = names[{each.getService(), catalog_name::kind{each.getPart()}, each.getOwner(),
                       each.getName()}];
    use = {each.getLabel(), {}, each.getIsStored()};
    for (const auto value : each.getValues()) use.values.emplace_back(value.begin(), value.size());
  }
  return names;
}

void write_program(const program_schemas& program, message::SchemaCatalog::Program::Builder to) {
  to.setVersion(program.version);
  to.setFingerprint(program.fingerprint);
  write_catalog_names(program.names, to);
  auto types = to.initTypes(static_cast<unsigned>(program.types.size()));
  for (unsigned i = 0; const auto& [key, layout] : program.types) {
    auto type = types[i++];
    type.setService(key.service);
    type.setRole(key.role);
    type.setId(key.id);
    type.setLayout(layout);
  }
  auto layouts = to.initLayouts(static_cast<unsigned>(program.layouts.size()));
  for (unsigned i = 0; const auto& each : program.layouts) {
    layouts[i].setName(each.name);
    auto fields = layouts[i++].initFields(static_cast<unsigned>(each.fields.size()));
    for (unsigned j = 0; const auto& [ordinal, from] : each.fields) {
      auto field = fields[j++];
      field.setOrdinal(ordinal);
      field.setName(from.name);
      field.setType(from.type);
      field.setLayout(from.layout);
      field.setOffset(from.offset);
      if (!from.union_case.empty()) field.setUnionCase(from.union_case);
      if (!from.default_value.empty()) field.setDefaultValue(from.default_value);
    }
  }
}

program_schemas read_program(message::SchemaCatalog::Program::Reader from) {
  program_schemas program{.version = from.getVersion(),
                          .names = read_catalog_names(from),
                          .fingerprint = from.getFingerprint()};

  // The comparison follows the indexes of layouts without a check, so they are checked here.
  const auto count = from.getLayouts().size();
  for (const auto each : from.getTypes()) {
    KJ_REQUIRE(each.getLayout() < count);
    program.types[{each.getService(), each.getRole(), each.getId()}] = each.getLayout();
  }
  for (const auto each : from.getLayouts()) {
    auto& layout = program.layouts.emplace_back(type_layout{each.getName()});
    for (const auto field : each.getFields()) {
      KJ_REQUIRE(field.getLayout() < count || field.getLayout() == field_layout::no_layout);
      layout.fields[field.getOrdinal()] = {field.getName(),      field.getType(),
                                           field.getLayout(),    field.getOffset(),
                                           field.getUnionCase(), field.getDefaultValue()};
    }
  }
  return program;
}

}  // namespace

program_schemas describe_stored_types(const std::vector<service>& services, std::string version) {
  program_schemas program{.version = "", .names = describe_stored_names(services)};
  layout_collector layouts{program};
  for (const auto& each : services) {
    collect_records(layouts, each);
    for (const auto& receiver : each.receivers()) collect_receiver(layouts, each.name(), receiver);
  }

  // The fingerprint covers the content without the version, which is still empty. It is never 0.
  const auto content = encode_catalog({program});
  program.fingerprint = XXH3_64bits(content.data(), content.size()) | 1;
  program.version = std::move(version);
  return program;
}

std::string encode_catalog(const schema_catalog& catalog) {
  return encode_catalog_update({catalog});
}

result<schema_catalog> decode_catalog(std::string_view bytes) {
  auto decoded = decode_catalog_update(bytes);
  if (!decoded) return decoded.error();
  return std::move(decoded->versions);
}

std::string encode_catalog_update(const catalog_update& update) {
  capnp::MallocMessageBuilder builder;
  auto root = builder.initRoot<message::SchemaCatalog>();
  auto programs = root.initPrograms(static_cast<unsigned>(update.versions.size()));
  for (unsigned i = 0; i < programs.size(); ++i) write_program(update.versions[i], programs[i]);
  if (const auto count = static_cast<unsigned>(update.restored_services.size()); count > 0) {
    auto names = root.initRestoredServices(count);
    for (unsigned i = 0; const auto& each : update.restored_services) names.set(i++, each);
  }
  kj::VectorOutputStream out;
  capnp::writePackedMessage(out, builder);
  return {out.getArray().asChars().begin(), out.getArray().size()};
}

result<catalog_update> decode_catalog_update(std::string_view bytes) try {
  catalog_update update;
  if (bytes.empty()) return update;
  kj::ArrayInputStream in{kj::arrayPtr(bytes.data(), bytes.size()).asBytes()};
  capnp::PackedMessageReader reader{in, {.traversalLimitInWords = 2 * catalog_bytes_max}};
  const auto root = reader.getRoot<message::SchemaCatalog>();
  for (const auto each : root.getPrograms()) update.versions.push_back(read_program(each));
  for (const auto each : root.getRestoredServices()) update.restored_services.insert(each);
  return update;
} catch (const kj::Exception&) {
  return failure{errc::corrupted, "the schema catalog in the cluster view is damaged"};
}

}  // namespace understudy
