// Typical beginner's mistakes. This file must fail to compile, with exactly one helpful error for
// each mistake (see package_test.cmake).
#include "shop.hpp"

struct with_data_member : understudy::entity<Ticket> {
  using requests = understudy::list<Hold>;
  int holds = 0;
  void on(Hold::Reader) { ++holds; }
};

struct without_handler : understudy::entity<Ticket> {
  using requests = understudy::list<Hold, Buy>;
  void on(Hold::Reader) {}
};

struct with_unlisted_send : understudy::entity<Ticket> {
  using requests = understudy::list<Hold>;
  void on(Hold::Reader) { send<Buy>(understudy::ref<customer>{"ann"}); }
};

struct without_lists : understudy::entity<Ticket> {
  void on(Hold::Reader) {}
};

struct with_unlisted_answer : understudy::entity<Ticket> {
  using requests = understudy::list<Hold>;
  void on(Hold::Reader) {}
  void on(understudy::answer<Buy>) {}
};

void add_wrong_entities(understudy::service& s) {
  s.add<with_data_member>("a");
  s.add<without_handler>("b");
  s.add<with_unlisted_send>("c");
  s.add<without_lists>("d");
  s.add<with_unlisted_answer>("e");
}

void add_wrong_record_handlers(understudy::service& s) {
  const auto key = [](Hold::Reader hold) { return hold.getCustomer(); };
  s.on<Hold, Ticket>(key, [](auto&, auto, auto) {});
  s.on<Hold, Ticket>(
      key, [n = 0](understudy::record<Ticket>&, Hold::Reader, Ticket::Builder) mutable { ++n; });
  s.on<Hold, Ticket>([](understudy::record<Ticket>&, Hold::Reader, Ticket::Builder) {});
}
