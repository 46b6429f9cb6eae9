#pragma once
/// A frame is the only type of message that actors exchange: an immutable, reference-counted Cap'n
/// Proto message with a routing envelope.
///
/// A frame owns its memory, and copying a frame copies only a pointer. Within a process, frames are
/// passed without serialization. Between processes, the payload is sent unchanged after the header
/// defined in wire.hpp. Reading is thread-safe, because each opened_frame has its own reader. A
/// frame can reference a large blob without copying the blob. The payload then consists of several
/// non-contiguous fragments.
///
/// decode() rejects any input that is not exactly one well-formed envelope within the size limits.

#include "messages/ids.hpp"

#include <capnp/message.h>
#include <capnp/schema.h>
#include <capnp/serialize.h>

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "messages/frame.capnp.h"

namespace understudy {

/// Limits on frames that are received from other processes.
struct frame_limits {
  std::size_t bytes_max = 64u << 20;  ///< Maximum payload size of one frame.
  /// Maximum depth of nested pointers. Leaves room for the envelopes around a client's 32 levels.
  int nesting_max = 64;
};

/// The routing information of a frame: the Cap'n Proto type id of the body, the sender, the
/// receiving actor and the epoch.
struct envelope {
  /// The Cap'n Proto type id of the body.
  std::uint64_t type = 0;
  /// The sending node and actor.
  address from;
  /// The receiving actor on the destination node.
  actor_key to;
  /// The sender's epoch, or 0 if the protocol has no epochs.
  understudy::epoch epoch;
  /// If true, this frame may be delivered before larger frames that were sent earlier to the same
  /// actor. The flag is not transmitted, so only the sending node sees the flag.
  bool may_overtake = false;
};

/// The result of decoding a frame.
enum class frame_error {
  none,       ///< The frame is valid.
  truncated,  ///< The input ends before the end of the frame.
  oversized,  ///< The frame exceeds `frame_limits::bytes_max`.
  corrupted,  ///< The checksum does not match.
  malformed,  ///< The bytes are not a valid envelope in Cap'n Proto encoding.
};
/// Returns a description of `error` for log messages.
std::string to_string(frame_error error);

/// An immutable, reference-counted message. A default-constructed frame is empty.
class frame {
 public:
  frame() = default;
  /// Shares the message of `other` without copying the payload.
  frame(const frame& other) noexcept : block_(other.block_) {
    if (block_ != nullptr) block_->references.fetch_add(1, std::memory_order_relaxed);
  }
  /// Takes the message of `other`, which becomes empty.
  frame(frame&& other) noexcept : block_(std::exchange(other.block_, nullptr)) {}
  /// Releases the current message and takes the message of `other`.
  frame& operator=(frame other) noexcept {
    std::swap(block_, other.block_);
    return *this;
  }
  ~frame() {
    if (block_ != nullptr && block_->references.fetch_sub(1, std::memory_order_acq_rel) == 1)
      release(block_);
  }

  /// Copies `payload`, a serialized Cap'n Proto message whose root is an Envelope, into a new
  /// frame. Checks the body against the schema of its type (well_formed.hpp), so that a message
  /// with wrong pointers or excessive nesting is rejected here and not in a handler. So is a
  /// message that appears much larger than it is (an amplification attack).
  static frame_error decode(std::span<const std::byte> payload, const frame_limits& limits,
                            frame& result);

  /// Returns true if this frame holds no message.
  bool empty() const { return block_ == nullptr; }
  /// Returns true if another frame shares this frame's message.
  bool is_shared() const {
    return block_ && block_->references.load(std::memory_order_relaxed) > 1;
  }
  /// Returns the routing information. The frame must not be empty.
  const envelope& head() const { return block_->head; }
  /// Returns the Cap'n Proto type id of the body. The frame must not be empty.
  std::uint64_t type() const { return block_->head.type; }
  /// Returns the size of the serialized Cap'n Proto message in bytes, a multiple of 8.
  std::size_t size() const { return block_ ? block_->word_count * sizeof(capnp::word) : 0; }
  /// Returns the serialized message. Throws kj::Exception unless is_contiguous() is true.
  std::span<const std::byte> payload() const;
  /// Returns payload() as 8-byte words, under the same precondition.
  kj::ArrayPtr<const capnp::word> words() const;
  /// Returns true if the payload is one block of memory, with no references to external blobs.
  bool is_contiguous() const { return block_ == nullptr || !block_->shared; }
  /// Calls f(std::span<const std::byte>) for each contiguous fragment of the payload bytes [from,
  /// to). `to` must not exceed size().
  template <class F>
  void for_each_fragment(std::size_t from, std::size_t to, F&& f) const {
    while (from < to) {
      auto fragment = fragment_at(from);
      fragment = fragment.first(std::min(fragment.size(), to - from));
      f(fragment);
      from += fragment.size();
    }
  }

 private:
  friend class frame_reassembler;
  friend class frame_builder;
  friend class opened_frame;
  /// The segments of a message that references external memory. Only the first segment is stored in
  /// the frame's own allocation.
  struct shared_segments {
    /// Cap'n Proto's table of segment sizes, which starts the serialized message.
    std::vector<std::uint32_t> table;
    std::vector<kj::ArrayPtr<const capnp::word>> segments;
    /// Keep the external memory alive that the second and later segments point into.
    std::vector<std::shared_ptr<const void>> owners;
  };
  /// The header of a frame's single allocation. The words of the message follow the header.
  struct block {
    std::atomic<std::uint32_t> references{1};
    envelope head;
    /// The envelope's pointer to the body, if all pointers of the message are known to stay within
    /// its first segment. Readers then need neither an arena nor bounds checks. Otherwise null.
    const capnp::word* unchecked_body = nullptr;
    std::size_t word_count = 0;  ///< Payload size in words.
    /// The message's segments if the frame references external memory. Null if the whole payload is
    /// in the frame's own allocation.
    std::unique_ptr<const shared_segments> shared;

    capnp::word* words() { return reinterpret_cast<capnp::word*>(this + 1); }
    const capnp::word* words() const { return reinterpret_cast<const capnp::word*>(this + 1); }
  };
  static_assert(sizeof(block) % sizeof(capnp::word) == 0);

  explicit frame(block* storage) : block_(storage) {}
  static block* allocate(std::size_t words, bool zeroed);
  static void release(block* storage) noexcept;
  /// Validates the received payload in `raw` and parses the envelope. On success, moves `raw` to
  /// `result`.
  static frame_error validate(frame raw, const frame_limits& limits, frame& result);
  /// Makes `segments` the payload of this frame. The first segment must be stored in this frame's
  /// own allocation.
  void adopt_segments(kj::ArrayPtr<const kj::ArrayPtr<const capnp::word>> segments,
                      std::vector<std::shared_ptr<const void>> owners);
  /// Returns the longest contiguous part of the payload that starts at byte `offset`.
  std::span<const std::byte> fragment_at(std::size_t offset) const;

  block* block_ = nullptr;
};

/// Describes a frame for CAF's logs and error messages.
std::string to_string(const frame& f);

/// Returns the schema name of the frame type `type`, such as "Heartbeat". Returns the id in the
/// notation of schema files, such as "@0xff4c2d", if this program never builds or reads that type.
std::string frame_type_name(std::uint64_t type);

/// Makes frame::decode() and frame_type_name() know the type `body`. Must be called before main()
/// starts.
/// @internal
bool register_frame_type(capnp::Schema body);

/// Registers `Body` during static initialization, if any function of the program refers to this
/// variable. Sending and receiving a frame therefore cost nothing extra.
/// @internal
template <class Body>
inline const bool frame_type_registration = register_frame_type(capnp::Schema::from<Body>());

/// Reassembles a frame whose payload arrives in fragments, copying each fragment once. The kernel
/// commits the buffer's pages only when they are written, so a peer that announces a large frame
/// does not consume memory until the bytes arrive.
/// @internal
class frame_reassembler {
 public:
  explicit frame_reassembler(std::size_t bytes);  ///< `bytes` must be a multiple of 8.

  std::size_t size() const { return frame_.size(); }
  std::size_t received() const { return received_; }
  /// Appends the next fragment, which must not be longer than size() - received().
  void append(std::span<const std::byte> fragment);
  /// Validates the frame like frame::decode(). Requires that all fragments were appended.
  frame_error finish(const frame_limits& limits, frame& result);

 private:
  frame frame_;
  std::size_t received_ = 0;
};

/// Builds a frame in place. The first Cap'n Proto segment is the frame's own allocation, so a
/// message that fits into `words_hint` words is never copied.
class frame_builder final : private capnp::MessageBuilder {
 public:
  /// Starts a frame with the envelope `head`, and reserves `words_hint` 8-byte words for the body.
  explicit frame_builder(const envelope& head, std::size_t words_hint = 64);
  ~frame_builder() noexcept override;

  /// Initializes the body and returns its builder. `head.type` must be the type id of Body.
  template <class Body>
  typename Body::Builder body() {
    (void)&frame_type_registration<Body>;
    return root_.getBody().initAs<Body>();
  }

  /// Returns the finished frame. Must be called only once. `owners` own the external memory that
  /// the message references through capnp::Orphanage::referenceExternalData(). The frame retains
  /// the owners instead of copying that memory.
  frame finish(std::vector<std::shared_ptr<const void>> owners = {});

 private:
  kj::ArrayPtr<capnp::word> allocateSegment(unsigned words_min) override;

  struct segment {
    std::unique_ptr<capnp::word[]> words;
    std::size_t count;
  };

  envelope head_;
  std::size_t words_hint_;
  /// The frame under construction, whose allocation is the message's first Cap'n Proto segment.
  frame first_segment_;
  /// Further Cap'n Proto segments, allocated if the message outgrows words_hint_.
  std::vector<segment> extra_segments_;
  message::Envelope::Builder root_{nullptr};
};

/// Builds a frame with a body of type Body by calling fill(Body::Builder). See
/// frame_builder::finish() for `owners`.
template <class Body, class Fill>
frame make_frame(envelope head, Fill&& fill, std::size_t words_hint = 64,
                 std::vector<std::shared_ptr<const void>> owners = {}) {
  head.type = capnp::typeId<Body>();
  frame_builder builder{head, words_hint};
  fill(builder.body<Body>());
  return builder.finish(std::move(owners));
}

/// Provides read access to a frame and keeps the frame alive. Readers returned by body() are valid
/// for the lifetime of this object, and can be used any number of times.
class opened_frame {
 public:
  /// Opens the non-empty frame `f`.
  explicit opened_frame(frame f);

  /// Returns the frame's body, whose type must be Body.
  template <class Body>
  typename Body::Reader body() {
    // An untyped view of the body, such as capnp::AnyStruct, has no schema.
    if constexpr (capnp::kind<Body>() == capnp::Kind::STRUCT) (void)&frame_type_registration<Body>;
    return untyped_body().getAs<Body>();
  }

 private:
  capnp::AnyPointer::Reader untyped_body();

  frame frame_;
  /// The bounds-checking reader of the frame. Holds monostate if the frame needs no checks.
  std::variant<std::monostate, capnp::FlatArrayMessageReader, capnp::SegmentArrayMessageReader>
      reader_;
};

/// Returns Cap'n Proto reader limits for a message of `words` words. The traversal limit allows
/// reading the whole message several times, but stops amplification attacks.
capnp::ReaderOptions reader_options(std::size_t words, const frame_limits& limits = {});

}  // namespace understudy
