#include "messages/flat_copy.hpp"

#include "messages/memory.hpp"

#include <array>
#include <cstdint>
#include <cstring>

namespace us {

namespace {

/// A pointer as it lies in a message.
class wire_pointer {
 public:
  explicit wire_pointer(const capnp::word* at) { std::memcpy(&bits_, at, sizeof bits_); }

  bool null() const { return bits_ == 0; }
  bool is_struct() const { return (bits_ & 3) == 0; }
  bool is_list() const { return (bits_ & 3) == 1; }
  /// Words from the pointer's end to its target. In the tag of a list of structs: how many structs.
  std::int32_t offset() const { return static_cast<std::int32_t>(bits_) >> 2; }
  // -- of a struct
  std::size_t data_words() const { return (bits_ >> 32) & 0xffff; }
  std::size_t pointers() const { return bits_ >> 48; }
  // -- of a list
  capnp::ElementSize element() const { return static_cast<capnp::ElementSize>((bits_ >> 32) & 7); }
  std::size_t count() const { return bits_ >> 35; }  ///< of elements; of structs: their words

 private:
  std::uint64_t bits_;
};

/// Follows pointers for as long as each target begins where the one before it ends.
class contiguity_checker {
 public:
  explicit contiguity_checker(const capnp::word* begin) : end_(begin) {}
  const capnp::word* end() const { return end_; }

  /// Passes `count` structs at end(), and what they point to. False: something lies elsewhere.
  bool structs(std::size_t count, std::size_t data_words, std::size_t pointers) {
    const auto* at = end_;
    end_ += count * (data_words + pointers);
    for (std::size_t i = 0; i < count && pointers > 0; ++i) {
      at += data_words;
      for (const auto* last = at + pointers; at < last; ++at)
        if (!target_of(at)) return false;
    }
    return true;
  }

 private:
  bool target_of(const capnp::word* at) {
    const wire_pointer to{at};
    if (to.null()) return true;
    if (to.offset() != end_ - at - 1) return false;
    if (to.is_struct()) return structs(1, to.data_words(), to.pointers());
    return to.is_list() && list(to);
  }
  bool list(wire_pointer to) {
    if (to.element() == capnp::ElementSize::POINTER) return structs(1, 0, to.count());
    if (to.element() == capnp::ElementSize::INLINE_COMPOSITE) {
      const wire_pointer tag{end_++};
      const auto count = static_cast<std::size_t>(tag.offset());
      return tag.offset() >= 0 && count * (tag.data_words() + tag.pointers()) == to.count() &&
             structs(count, tag.data_words(), tag.pointers());
    }
    static constexpr std::array<std::size_t, 6> bits{0, 1, 8, 16, 32, 64};
    end_ += (to.count() * bits[static_cast<std::size_t>(to.element())] + 63) / 64;
    return true;
  }

  const capnp::word* end_;
};

}  // namespace

bool flat_copy(capnp::AnyStruct::Reader of, std::string& into) {
  const auto data = of.getDataSection();
  const std::uint64_t data_words = data.size() / sizeof(capnp::word);
  const std::uint64_t pointers = of.getPointerSection().size();
  if (data_words + pointers == 0) return false;  // its pointer would read as null
  const auto* begin = reinterpret_cast<const capnp::word*>(data.begin());
  contiguity_checker checker{begin};
  if (!checker.structs(1, data_words, pointers)) return false;
  const auto words = static_cast<std::uint64_t>(checker.end() - begin);
  // The table of the only segment, and the pointer to the root.
  const std::array<std::uint64_t, 2> head{(words + 1) << 32, data_words << 32 | pointers << 48};
  const auto bytes = sizeof head + words * sizeof(capnp::word);
  into.reserve(bytes);
  will_fill(into.data(), bytes);
  into.resize(bytes);
  std::memcpy(into.data(), head.data(), sizeof head);
  std::memcpy(into.data() + sizeof head, begin, words * sizeof(capnp::word));
  return true;
}

}  // namespace us
