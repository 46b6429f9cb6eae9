#pragma once
/// Checks the announced size of a client's cleartext handshake messages before OpenSSL sees them.
///
/// OpenSSL allocates and clears a buffer for the announced size as soon as the four bytes of a
/// message's header have arrived, and accepts 128 KiB for a ClientHello. OpenSSL has no setting for
/// that limit. The check follows the TLS records (RFC 8446, 5.1), because a client may split a
/// header over several records, and may send a second ClientHello after a HelloRetryRequest.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace understudy {

class client_hello_limit {
 public:
  /// A browser's ClientHello has about 2 KiB with a post-quantum key share. The rest leaves room
  /// for a second such key share and a large session ticket.
  static constexpr std::size_t bytes_max = 8u << 10;

  /// Checks the next bytes from the client. Returns false if a message exceeds `bytes_max`.
  bool admits(std::string_view bytes) {
    constexpr std::uint64_t handshake_record = 22;
    while (!bytes.empty()) {
      auto payload = records_.take(bytes);
      while (records_.type() == handshake_record && !payload.empty()) {
        (void)messages_.take(payload);
        if (messages_.length() > bytes_max) return false;
      }
    }
    return true;
  }

 private:
  /// Follows a sequence of frames whose headers start with a type and end with a length.
  template <unsigned HeaderBytes, unsigned LengthBytes>
  class frame_cursor {
   public:
    /// Removes the bytes of the current frame from `input`, and returns those of the payload.
    std::string_view take(std::string_view& input) {
      if (header_size_ == HeaderBytes && consumed_ == length()) *this = {};
      for (; header_size_ < HeaderBytes && !input.empty(); ++header_size_, input.remove_prefix(1))
        header_ = header_ << 8 | static_cast<unsigned char>(input.front());
      const auto payload = input.substr(0, length() - consumed_);
      input.remove_prefix(payload.size());
      consumed_ += payload.size();
      return payload;
    }
    /// Returns the frame's type. Valid once the header is complete.
    std::uint64_t type() const { return header_ >> 8 * (HeaderBytes - 1); }
    /// Returns the payload's length, or 0 while the header is incomplete.
    std::size_t length() const {
      return header_size_ < HeaderBytes ? 0 : header_ % (1u << 8 * LengthBytes);
    }

   private:
    std::uint64_t header_ = 0;
    unsigned header_size_ = 0;
    std::size_t consumed_ = 0;
  };

  frame_cursor<5, 2> records_;
  frame_cursor<4, 3> messages_;
};

}  // namespace understudy
