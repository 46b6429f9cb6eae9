#pragma once
/// Queued frames as a stream of bytes: what goes out in one write.
///
/// A large frame goes out in pieces (messages/wire.hpp), and all that is small goes between them: a
/// value of megabytes costs its own client the time that the link takes for it, and nobody else.
/// Frames to one actor keep their order, unless the later one may overtake.
/// Copies (a memcpy costs less than a vector of many small pieces for the kernel), so that a frame
/// of any size takes a bounded buffer.

#include "messages/wire.hpp"

#include <deque>
#include <vector>

namespace understudy {

class frame_stager {
 public:
  /// A longer frame is large.
  static constexpr std::size_t fragment_bytes = 64u << 10;

  void add(frame next);
  /// In front of all that has not begun.
  void add_urgent(frame next);
  bool empty() const { return small_.empty() && large_.empty(); }
  void clear();

  /// Appends bytes to `into` until it holds about `bytes_max` or nothing is left. A large frame
  /// begins once all that was there before it is out; then there is some of it in each, however
  /// much that is small there is.
  void fill(std::vector<char>& out, std::size_t bytes_max);

 private:
  struct staged_frame {
    frame content;
    std::uint64_t sequence;  ///< grows from one that was added to the next
  };
  void append_large(std::vector<char>& out);

  std::deque<staged_frame> small_;
  std::deque<staged_frame> large_;  ///< and what may not overtake them
  std::uint64_t last_sequence_ = 0;
  std::size_t sent_bytes_ = 0;  ///< bytes of the first large one that are out
};

}  // namespace understudy
