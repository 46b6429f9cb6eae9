#pragma once
/// Writes the frames that are queued for one peer to the peer's socket.
///
/// The writer calls send() on the socket directly. Only the bytes that the socket does not accept
/// go through CAF's write buffer, which costs two more system calls. While CAF's buffer holds
/// bytes, the writer is blocked and frames stay in the bounded send queue (backpressure).
/// The queue counts plaintext bytes, whereas the metric counts the bytes on the socket.

#include "runtime/live/net/links/frame_stager.hpp"
#include "runtime/live/net/links/link_connection.hpp"
#include "runtime/live/net/links/send_queue.hpp"
#include "runtime/node/context.hpp"

#include <caf/io/fwd.hpp>

namespace understudy {

class link_writer {
 public:
  /// Creates a writer that drains the send queue `queue`, which must outlive the writer.
  link_writer(send_queue& queue, metrics::counter bytes_sent)
      : send_queue_(queue), bytes_sent_(std::move(bytes_sent)) {}

  /// Starts accepting frames for a new connection.
  void open();

  /// Discards all unsent frames. The send queue rejects new frames until the next open().
  void close();

  /// Writes queued frames to the peer's socket until the send queue is empty, the socket is full or
  /// 1 MiB is written.
  /// @returns true if writing stopped at the 1 MiB limit. The caller must then call write() again
  ///   after other actors have run.
  [[nodiscard]] bool write(caf::io::abstract_broker& broker, link_connection& link);

  /// Records that CAF has written `written` bytes from its write buffer to the socket, and that
  /// `remaining` bytes are still buffered.
  /// @returns true if write() can continue, because it no longer has to wait for CAF's buffer to
  ///   drain.
  bool on_transferred(std::size_t written, std::size_t remaining);

 private:
  std::string_view next_chunk(link_connection& link);
  void count_written(std::size_t bytes);

  send_queue& send_queue_;
  frame_stager stager_;
  std::vector<char> plaintext_;
  std::string sealed_;
  /// The plaintext bytes of the current chunk that the send queue still counts.
  std::size_t unwritten_bytes_ = 0;
  metrics::counter bytes_sent_;
  /// True while writing is suspended because the socket is full and CAF's write buffer holds unsent
  /// bytes.
  bool blocked_ = false;
};

}  // namespace understudy
