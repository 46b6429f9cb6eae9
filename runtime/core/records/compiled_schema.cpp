#include "runtime/core/records/compiled_schema.hpp"

#include "runtime/core/json/json.hpp"

#include <dlfcn.h>

#include <array>
#include <atomic>
#include <deque>
#include <mutex>
#include <unordered_map>

namespace understudy {

namespace {

/// The id of the annotation `allowNonFinite` in understudy/check.capnp.
constexpr std::uint64_t non_finite_annotation = 0xc7e2940b5da1f683;

/// Returns the size of a value in the data section, or nullopt for a pointer.
std::optional<std::uint32_t> width_of(value_kind kind) {
  switch (kind) {
    case value_kind::VOID: return 0;
    case value_kind::BOOL: return 1;
    case value_kind::INT8:
    case value_kind::UINT8: return 8;
    case value_kind::INT16:
    case value_kind::UINT16:
    case value_kind::ENUM: return 16;
    case value_kind::INT32:
    case value_kind::UINT32:
    case value_kind::FLOAT32: return 32;
    case value_kind::INT64:
    case value_kind::UINT64:
    case value_kind::FLOAT64: return 64;
    default: return std::nullopt;
  }
}

bool allows_non_finite(capnp::StructSchema::Field field) {
  for (const auto each : field.getProto().getAnnotations())
    if (each.getId() == non_finite_annotation) return true;
  return false;
}

void add_bits(footprint& to, std::size_t word, std::uint64_t mask) {
  to.data.resize(std::max(to.data.size(), word + 1));
  to.data[word] |= mask;
}

void add_range(footprint& to, bit_range range) {
  add_bits(to, range.offset / 64, range.mask() << (range.offset % 64));
}

void add_pointer(footprint& to, std::size_t index) {
  to.pointers.resize(std::max(to.pointers.size(), index + 1));
  to.pointers[index] = true;
}

/// Adds the parts of `added` that `excluded` lacks.
void add_footprint(footprint& to, const footprint& added, const footprint& excluded = {}) {
  for (std::size_t i = 0; i < added.data.size(); ++i)
    add_bits(to, i, added.data[i] & ~excluded.mask_of_word(i));
  for (std::size_t i = 0; i < added.pointers.size(); ++i)
    if (added.pointers[i] && !excluded.has_pointer(i)) add_pointer(to, i);
}

void add_field_footprint(footprint& to, const compiled_field& field) {
  switch (field.place) {
    case compiled_field::storage::bits: return add_range(to, field.bits);
    case compiled_field::storage::pointer: return add_pointer(to, field.pointer_index);
    case compiled_field::storage::group: return add_footprint(to, field.target->known);
  }
}

void compute_footprints(compiled_struct& layout) {
  footprint members;
  for (const auto& each : std::span{layout.fields}.subspan(layout.union_start))
    add_field_footprint(members, each);
  for (auto& each : std::span{layout.fields}.subspan(layout.union_start))
    if (each.place == compiled_field::storage::group)
      add_footprint(each.spare, members, /*excluded=*/each.target->known);

  for (const auto& each : layout.fields) add_field_footprint(layout.known, each);
  add_range(layout.known, layout.discriminant);
}

/// Derives the rest of `layout` from its fields, which must not change afterwards.
void finish_layout(compiled_struct& layout) {
  compute_footprints(layout);
  for (const auto& each : layout.plain_fields())
    if (each.target != nullptr || each.kind == value_kind::ENUM || each.must_be_finite)
      layout.restricted_fields.push_back(&each);
}

/// A default is a struct with a union, which has a number right after the discriminant, aligned to
/// its size, and anything else in its only pointer.
void read_default(capnp::schema::Field::Slot::Reader slot, compiled_field& out) {
  constexpr std::uint32_t discriminant_bits = 16;
  const capnp::AnyStruct::Reader preset{slot.getDefaultValue()};
  out.has_default = slot.getHadExplicitDefault();
  const auto width = out.bits.width;
  out.default_bits = bit_range{std::max(width, discriminant_bits), width}.get(preset);
  if (out.place == compiled_field::storage::pointer && preset.getPointerSection().size() > 0)
    out.default_pointer = preset.getPointerSection()[0];
}

/// Compiles schemas and all that they refer to, and owns the results.
class schema_compiler {
 public:
  const compiled_struct* find(capnp::StructSchema schema) const {
    const auto found = by_schema_.find(schema);
    return found == by_schema_.end() ? nullptr : found->second;
  }

  const compiled_struct& compile(capnp::StructSchema schema) {
    if (const auto* found = find(schema)) return *found;
    auto& layout = structs_.emplace_back();
    by_schema_.emplace(schema, &layout);  // Before the fields, which may refer to it.
    layout.name = schema.getShortDisplayName().cStr();
    add_fields(schema, layout);
    return layout;
  }

 private:
  void add_fields(capnp::StructSchema schema, compiled_struct& layout) {
    const auto sizes = schema.getProto().getStruct();
    layout.schema = schema;
    layout.data_words = sizes.getDataWordCount();
    layout.pointer_count = sizes.getPointerCount();
    for (const auto each : schema.getNonUnionFields())
      layout.fields.push_back(compile_field(each, layout.name));
    layout.union_start = layout.fields.size();
    for (const auto each : schema.getUnionFields())
      layout.fields.push_back(compile_field(each, layout.name));
    if (layout.has_union()) layout.discriminant = {16 * sizes.getDiscriminantOffset(), 16};
    finish_layout(layout);
  }

  compiled_field compile_field(capnp::StructSchema::Field field, const std::string& owner) {
    compiled_field out;
    if (field.getProto().isGroup()) {
      auto& group = structs_.emplace_back();
      group.name = owner;
      add_fields(field.getType().asStruct(), group);
      out.kind = value_kind::STRUCT;
      out.place = compiled_field::storage::group;
      out.target = &group;
    } else {
      const auto slot = field.getProto().getSlot();
      out = compile_value(field.getType(), slot.getOffset(), field, owner);
      read_default(slot, out);
    }

    out.json_name = json_format::name_of(field);
    out.json_prefix = ',' + to_json(std::string_view{out.json_name}) + ':';
    out.is_embedded = json_format::is_embedded(field);
    if (out.kind == value_kind::DATA) out.encoding = json_format::encoding_of(field);
    return out;
  }

  /// `type` is that of `field`, or of its elements. `offset` counts values of that size.
  compiled_field compile_value(capnp::Type type, std::uint32_t offset,
                               capnp::StructSchema::Field field, const std::string& owner) {
    compiled_field out;
    out.kind = type.which();
    out.type = type;
    out.full_name = owner + '.' + field.getProto().getName().cStr();
    out.must_be_finite = (type.isFloat32() || type.isFloat64()) && !allows_non_finite(field);
    if (const auto width = width_of(out.kind)) {
      out.bits = {offset * *width, *width};
    } else {
      out.place = compiled_field::storage::pointer;
      out.pointer_index = offset;
    }

    if (type.isEnum())
      for (const auto each : type.asEnum().getEnumerants())
        out.enumerants.emplace_back(json_format::name_of(each));
    if (type.isStruct()) out.target = &compile(type.asStruct());
    if (type.isList()) {
      auto& wrapper = structs_.emplace_back();
      wrapper.name = "a list element in " + owner;
      wrapper.fields.push_back(compile_value(type.asList().getElementType(), 0, field, owner));
      wrapper.union_start = 1;
      finish_layout(wrapper);
      out.element = &wrapper.fields.front();
      out.target = out.element->kind == value_kind::STRUCT ? out.element->target : &wrapper;
    }
    return out;
  }

  std::deque<compiled_struct> structs_;
  /// Not by id, which the instantiations of a generic struct share.
  std::unordered_map<capnp::StructSchema, const compiled_struct*, schema_hash> by_schema_;
};

/// A schema is a pointer to its description, which lies in a loaded file or on the heap.
bool is_part_of_program(capnp::StructSchema schema) {
  Dl_info file;
  return dladdr(std::bit_cast<const void*>(schema), &file) != 0;
}

}  // namespace

std::uint64_t element_bits(capnp::AnyList::Reader list, std::uint32_t width, unsigned index) {
  switch (width) {
    case 1: return list.as<capnp::List<bool>>()[index] ? 1 : 0;
    case 8: return list.as<capnp::List<std::uint8_t>>()[index];
    case 16: return list.as<capnp::List<std::uint16_t>>()[index];
    case 32: return list.as<capnp::List<std::uint32_t>>()[index];
    case 64: return list.as<capnp::List<std::uint64_t>>()[index];
    default: return 0;
  }
}

void set_element_bits(capnp::AnyList::Builder list, std::uint32_t width, unsigned index,
                      std::uint64_t bits) {
  const auto set = [&]<class Element>(Element value) {
    list.as<capnp::List<Element>>().set(index, value);
  };
  switch (width) {
    case 1: return set(bits != 0);
    case 8: return set(static_cast<std::uint8_t>(bits));
    case 16: return set(static_cast<std::uint16_t>(bits));
    case 32: return set(static_cast<std::uint32_t>(bits));
    case 64: return set(bits);
    default: return;
  }
}

std::shared_ptr<const compiled_struct> compile_schema(capnp::StructSchema schema) {
  struct program_tables {
    std::mutex mutex;
    schema_compiler compiler;
    /// The table that was last found for each hash. A table never changes, so reading it from here
    /// needs no lock. The size is a prime, because the hash is an aligned address.
    std::array<std::atomic<const compiled_struct*>, 251> found_last = {};
  };
  // Never destroyed, because a destructor may still convert a message. The results need no owner.
  static auto& program = *new program_tables;
  const std::shared_ptr<void> no_owner;
  auto& slot = program.found_last[schema_hash{}(schema) % program.found_last.size()];
  const auto* last = slot.load(std::memory_order_acquire);
  if (last != nullptr && last->schema == schema) return {no_owner, last};
  {
    const std::lock_guard lock{program.mutex};
    if (const auto* found = program.compiler.find(schema)) {
      slot.store(found, std::memory_order_release);
      return {no_owner, found};
    }
  }

  if (is_part_of_program(schema)) {
    const std::lock_guard lock{program.mutex};
    return {no_owner, &program.compiler.compile(schema)};
  }
  const auto own = std::make_shared<schema_compiler>();
  return {own, &own->compile(schema)};
}

}  // namespace understudy
