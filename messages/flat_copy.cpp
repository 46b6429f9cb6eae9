#include "messages/flat_copy.hpp"

#include <capnp/message.h>

#include <array>
#include <cstdint>
#include <cstring>

namespace understudy {

namespace {

/// A Cap'n Proto pointer in its wire encoding.
class wire_pointer {
 public:
  explicit wire_pointer(const capnp::word* position) {
    std::memcpy(&bits_, position, sizeof bits_);
  }

  bool is_null() const { return bits_ == 0; }
  bool is_struct() const { return (bits_ & 3) == 0; }
  /// A struct without fields takes no space, and its pointer has the offset -1.
  bool is_empty_struct() const { return bits_ == 0xfffffffc; }
  bool is_list() const { return (bits_ & 3) == 1; }
  /// Returns the distance in words from the end of the pointer to the pointer's target. For the tag
  /// word of a struct list, returns the number of structs.
  std::int32_t offset() const { return static_cast<std::int32_t>(bits_) >> 2; }
  // -- struct pointers
  std::size_t data_words() const { return (bits_ >> 32) & 0xffff; }
  std::size_t pointer_count() const { return bits_ >> 48; }
  // -- list pointers
  capnp::ElementSize element_size() const {
    return static_cast<capnp::ElementSize>((bits_ >> 32) & 7);
  }
  /// Returns the number of list elements, or the total number of words for a struct list.
  std::size_t count() const { return bits_ >> 35; }

 private:
  std::uint64_t bits_;
};

/// Traverses Cap'n Proto pointers and checks that each target begins where the previous object
/// ends. Reads at most `words_max` words from `begin` on, whatever the pointers say.
class contiguity_checker {
 public:
  explicit contiguity_checker(const capnp::word* begin, std::size_t words_max = SIZE_MAX)
      : end_(begin), words_left_(words_max) {}
  const capnp::word* end() const { return end_; }
  /// Makes the traversal also fail at a list of bytes for which `accepts` returns false.
  void require_of_bytes(bytes_predicate accepts) { accepts_ = accepts; }

  /// Advances end() past `count` structs and all objects that the structs point to. Returns false
  /// if an object is not contiguous with the previous object, or is nested too deeply.
  bool skip_structs(std::size_t count, std::size_t data_words, std::size_t pointer_count) {
    const auto* position = end_;
    if (!skip_words(count * (data_words + pointer_count))) return false;
    if (pointer_count == 0) return true;
    if (levels_left_ == 0) return false;

    --levels_left_;
    for (std::size_t i = 0; i < count; ++i) {
      position += data_words;
      for (const auto* last = position + pointer_count; position < last; ++position)
        if (!skip_target(position)) return false;
    }
    ++levels_left_;
    return true;
  }

 private:
  bool skip_words(std::size_t count) {
    if (count > words_left_) return false;
    words_left_ -= count;
    end_ += count;
    return true;
  }
  bool skip_target(const capnp::word* position) {
    const wire_pointer pointer{position};
    if (pointer.is_null() || pointer.is_empty_struct()) return true;
    if (pointer.offset() != end_ - position - 1) return false;
    if (pointer.is_struct()) return skip_structs(1, pointer.data_words(), pointer.pointer_count());
    return pointer.is_list() && skip_list(pointer);
  }
  bool skip_list(wire_pointer pointer) {
    if (pointer.element_size() == capnp::ElementSize::POINTER)
      return skip_structs(1, 0, pointer.count());
    if (pointer.element_size() == capnp::ElementSize::INLINE_COMPOSITE) {
      if (!skip_words(1)) return false;
      const wire_pointer tag{end_ - 1};
      const auto count = static_cast<std::size_t>(tag.offset());
      return tag.is_struct() && tag.offset() >= 0 &&
             count * (tag.data_words() + tag.pointer_count()) == pointer.count() &&
             skip_structs(count, tag.data_words(), tag.pointer_count());
    }
    static constexpr std::array<std::size_t, 6> bits{0, 1, 8, 16, 32, 64};
    const auto element_bits = bits[static_cast<std::size_t>(pointer.element_size())];
    const auto* content = reinterpret_cast<const char*>(end_);
    if (!skip_words((pointer.count() * element_bits + 63) / 64)) return false;
    if (accepts_ == nullptr || pointer.element_size() != capnp::ElementSize::BYTE) return true;
    return accepts_({content, pointer.count()});
  }

  const capnp::word* end_;
  std::size_t words_left_;
  int levels_left_ = capnp::ReaderOptions{}.nestingLimit;
  bytes_predicate accepts_ = nullptr;
};

}  // namespace

bool is_flat_segment(kj::ArrayPtr<const capnp::word> segment) {
  // The segment begins with the root pointer, like a struct that has this one field.
  contiguity_checker checker{segment.begin(), segment.size()};
  return checker.skip_structs(1, 0, 1) && checker.end() == segment.end();
}

bool is_flat_list_of(capnp::List<capnp::AnyStruct>::Reader list, bytes_predicate accepts) {
  if (list.size() == 0 || list[0].getPointerSection().size() == 0) return true;
  const auto data = list[0].getDataSection();
  contiguity_checker checker{reinterpret_cast<const capnp::word*>(data.begin())};
  checker.require_of_bytes(accepts);
  return checker.skip_structs(list.size(), data.size() / sizeof(capnp::word),
                              list[0].getPointerSection().size());
}

bool flat_copy(capnp::AnyStruct::Reader source, std::string& out) {
  const auto data = source.getDataSection();
  const std::uint64_t data_words = data.size() / sizeof(capnp::word);
  const std::uint64_t pointer_count = source.getPointerSection().size();
  // A pointer to an empty struct would read as null.
  if (data_words + pointer_count == 0) return false;
  const auto* begin = reinterpret_cast<const capnp::word*>(data.begin());
  contiguity_checker checker{begin};
  if (!checker.skip_structs(1, data_words, pointer_count)) return false;
  const auto words = static_cast<std::uint64_t>(checker.end() - begin);
  // The header consists of a segment table with one segment, and the root pointer.
  const std::array<std::uint64_t, 2> header{(words + 1) << 32,
                                            data_words << 32 | pointer_count << 48};
  out.resize(sizeof header + words * sizeof(capnp::word));
  std::memcpy(out.data(), header.data(), sizeof header);
  std::memcpy(out.data() + sizeof header, begin, words * sizeof(capnp::word));
  return true;
}

}  // namespace understudy
