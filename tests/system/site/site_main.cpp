// A public site for the tests in this folder. The token "NAME" or "NAME:SECONDS" logs in the end
// user NAME, until that Unix time.
#include <understudy/app.hpp>

#include "tests/support/waiting.hpp"

#include "tests/system/actors/tally.capnp.h"

namespace {

namespace us = understudy;

struct counter : us::entity<tally::Count> {
  using requests = us::list<tally::Add, tally::Get>;
  static constexpr bool public_state = true;

  void on(tally::Add::Reader add) {
    us::test::pause_thread(std::chrono::milliseconds{add.getDelayMillis()});
    edit().setValue(read().getValue() + add.getAmount());
  }
  void on(tally::Get::Reader) const {}
};

/// Replies with its caller.
struct note : us::entity<tally::Echo> {
  using requests = us::list<tally::Echo>;
  void on(tally::Echo::Reader, tally::Echo::Builder out) const { out.setName(caller().name); }
};

struct home : us::actor {
  using requests = us::list<tally::Echo, tally::Get>;

  /// Replies with the caller that a note sees, and with its own.
  us::coroutine<> on(tally::Echo::Reader, tally::Echo::Builder out) {
    const us::submit_options as_caller{.on_behalf_of = caller()};
    const auto seen = co_await call<tally::Echo>(us::ref<note>{"n"}, {}, as_caller);
    out.setName(seen.reply().getName().cStr() + ("/" + caller().name));
  }
  void on(tally::Get::Reader) { throw us::unavailable{"closed for lunch"}; }
};

std::optional<us::principal> identify(const us::request_headers& headers) {
  const std::string token{headers.bearer_token().value_or(headers.cookie("token").value_or(""))};
  if (token.empty()) return std::nullopt;
  const auto colon = token.find(':');
  us::principal user{token.substr(0, colon)};
  if (colon != token.npos)
    user.expires_at = std::chrono::system_clock::from_time_t(std::stoll(token.substr(colon + 1)));
  return user;
}

}  // namespace

int main(int argc, char** argv) {
  return us::main(
      argc, argv,
      us::app{.name = "site",
              .services = {us::service{"site"}.add<counter>("counter").add<note>("note")},
              .actors = {us::on_each_node<home>("home")},
              .pages = {{"/", {"text/html", "<p>Welcome"}},
                        {"/app.js", {"text/javascript", std::string(2u << 20, ';')}}},
              .authenticate = identify});
}
