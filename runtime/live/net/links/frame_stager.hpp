#pragma once
/// Serializes the frames that are queued for one link into the byte stream that is written to the
/// socket.
///
/// To avoid head-of-line blocking, a large frame is split into fragments (see messages/wire.hpp),
/// and small frames are interleaved with the fragments. A value of several megabytes thus delays
/// only the client that transfers the value. Frames to the same actor keep their order, unless the
/// later frame has `may_overtake` set.
///
/// The stager copies the frames, because memcpy is cheaper than a vectored write of many small
/// buffers. The output buffer stays bounded for any frame size.

#include "messages/wire.hpp"

#include <deque>
#include <vector>

namespace understudy {

class frame_stager {
 public:
  /// Frames above this size in bytes count as large and are fragmented.
  static constexpr std::size_t fragment_bytes = 64u << 10;

  void add(frame next);
  /// Queues `next` ahead of all frames whose transmission has not started.
  void add_urgent(frame next);
  bool empty() const { return small_.empty() && large_.empty(); }
  void clear();

  /// Appends the bytes of queued frames to `out` until `out` holds about `bytes_max` bytes or the
  /// queue is empty. A frame larger than `fragment_bytes` is sent in fragments, and starts only
  /// after all earlier frames are sent. Once such a frame has started, each call appends at least
  /// one of its fragments, so that small frames cannot starve it.
  void fill(std::vector<char>& out, std::size_t bytes_max);

 private:
  struct staged_frame {
    frame content;
    std::uint64_t sequence;  ///< Increases in the order in which frames are added.
  };
  void append_large(std::vector<char>& out);

  std::deque<staged_frame> small_;
  /// The queue of frames that are large enough to be fragmented, and of small frames that must not
  /// overtake such a frame.
  std::deque<staged_frame> large_;
  std::uint64_t last_sequence_ = 0;
  /// How many bytes of the first frame in `large_` have already been sent.
  std::size_t sent_bytes_ = 0;
};

}  // namespace understudy
