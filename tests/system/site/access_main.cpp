// The program of access_test.py, with a receiver of each kind. With the variable ACCESS_HOOK, the
// header X-Login names the end user. A name that starts with "crash" crashes the hook.
#include <understudy/app.hpp>

#include <cstdlib>
#include <optional>
#include <string>

#include "tests/system/actors/tally.capnp.h"

namespace {

namespace us = understudy;

struct fetcher : us::effect {
  using messages = us::list<tally::Echo>;
  static constexpr bool in_order = false;
  void on(tally::Echo::Reader url, tally::Count::Builder out) {
    out.setValue(http().get(url.getName()).status);
  }
};

/// Has no allow(). Add never replies, and Echo stores the status of a GET of the URL in its name.
struct board : us::entity<tally::Count> {
  using requests = us::list<tally::Add, tally::Get, tally::Reset, tally::Echo>;
  using messages = us::list<us::answer<tally::Echo, tally::Count>>;
  static constexpr bool public_state = true;

  void on(tally::Add::Reader, us::responder<tally::Count>) { edit(); }
  void on(tally::Get::Reader) const {}
  void on(tally::Reset::Reader) { edit(); }
  void on(tally::Echo::Reader url) { send(us::ref<fetcher>{}, url); }
  void on(us::answer<tally::Echo, tally::Count> fetched) { edit(fetched.reply()); }
};

/// Belongs to the caller whose name Echo has stored. Add has a large reply.
struct note : us::entity<tally::Echo> {
  using requests = us::list<tally::Echo, tally::Add>;
  static constexpr bool public_state = true;

  bool allow(const us::principal& who) const {
    return exists() && who.name == read().getName().cStr();
  }
  bool allow(const us::principal& who, tally::Echo::Reader) const {
    return !exists() || allow(who);
  }
  bool allow(const us::principal&, tally::Add::Reader) const { return true; }

  void on(tally::Echo::Reader owner) { edit(owner); }
  void on(tally::Add::Reader size, tally::Echo::Builder out) {
    out.setName(std::string(static_cast<std::size_t>(size.getAmount()), 'x'));
  }
};

/// Anybody may send Get, and only a caller with a name Reset.
struct desk : us::actor {
  using requests = us::list<tally::Get, tally::Reset>;
  bool allow(const us::principal& who) const { return !who.name.empty(); }
  bool allow(const us::principal&, tally::Get::Reader) const { return true; }
  void on(tally::Get::Reader) {}
  void on(tally::Reset::Reader) {}
};

us::service record_service() {
  const auto key = [](tally::Echo::Reader request) { return request.getName(); };
  us::service records{"records"};
  records.on<tally::Echo, tally::Count>(
      key, [](us::record<tally::Count>& count, tally::Echo::Reader, tally::Count::Builder) {
        count.edit().setValue(1);
      });
  return records;
}

std::optional<us::principal> identify(const us::request_headers& headers) {
  const auto name = headers.get("X-Login");
  if (!name) return std::nullopt;
  if (name->starts_with("crash")) std::abort();
  return us::principal{std::string{*name}};
}

}  // namespace

int main(int argc, char** argv) {
  auto site = us::service{"site"}.add<board>("board").add<note>("note").add<fetcher>("fetcher");
  const bool has_hook = std::getenv("ACCESS_HOOK") != nullptr;
  return us::main(argc, argv,
                  us::app{.name = "access",
                          .services = {site, record_service()},
                          .actors = {us::on_each_node<desk>("desk")},
                          .authenticate = has_hook ? identify : us::authenticate_hook{}});
}
