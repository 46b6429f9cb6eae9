#pragma once
/// Encodes Redis replies in RESP2 or RESP3 and appends the bytes to a string. Types that exist only
/// in RESP3 have the same RESP2 form as in Redis: maps and sets become arrays, and doubles and
/// verbatim strings become bulk strings.

#include <cstdint>
#include <string>
#include <string_view>

#include "apps/kv/kv.capnp.h"

namespace kv {

class resp_writer {
 public:
  resp_writer(std::string& out, bool resp3) : out_(out), resp3_(resp3) {}

  void ok() { out_.append("+OK\r\n"); }
  /// Writes a simple string. simple() and error() replace CR and LF with spaces.
  void simple(std::string_view text) { line('+', text); }
  void error(std::string_view text) { line('-', text); }
  void integer(std::int64_t value) { number(':', value); }
  void bulk(std::string_view bytes);
  void nil() { out_.append(resp3_ ? "_\r\n" : "$-1\r\n"); }
  void nil_array() { out_.append(resp3_ ? "_\r\n" : "*-1\r\n"); }
  void number_double(double value);
  /// Writes a verbatim string, which clients display without escaping.
  void verbatim(std::string_view text);
  /// Writes the header of an array. As with map() and set(), the caller then writes the elements.
  void array(std::size_t elements) { number('*', static_cast<std::int64_t>(elements)); }
  void map(std::size_t pairs);
  void set(std::size_t elements);
  /// Writes a reply of the kv service. Throws kj::Exception if the message is malformed, in which
  /// case the output is incomplete.
  void write_reply(Reply::Reader reply);

  std::string& out() { return out_; }

 private:
  void number(char type, std::int64_t value);
  void line(char type, std::string_view text);

  std::string& out_;
  bool resp3_;
};

}  // namespace kv
