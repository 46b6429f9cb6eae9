// The read model of docs/write/flows.md. The variables of libpq, such as PGHOST, name the database.
#include <understudy/app.hpp>

#include <postgresql/libpq-fe.h>

#include "tests/system/export/export.capnp.h"

namespace read_model {

namespace us = understudy;

struct order_table : us::effect {
  using messages = us::list<OrderChanged>;
  static constexpr bool in_order = true;

  void on(OrderChanged::Reader order) {
    const auto version = std::to_string(sequence_number());
    const char* values[] = {order.getKey().cStr(), order.getStatus().cStr(), version.c_str()};
    const char* upsert =
        "INSERT INTO orders VALUES ($1, $2, $3) ON CONFLICT (key) DO UPDATE "
        "SET status = $2, version = $3 WHERE orders.version < $3";

    PGconn* db = PQconnectdb("connect_timeout=5 tcp_user_timeout=5000");
    const auto disconnect = kj::defer([db] { PQfinish(db); });
    if (PQstatus(db) != CONNECTION_OK) throw std::runtime_error{PQerrorMessage(db)};
    PGresult* result = PQexecParams(db, upsert, 3, nullptr, values, nullptr, nullptr, 0);
    const auto clear = kj::defer([result] { PQclear(result); });
    if (PQresultStatus(result) != PGRES_COMMAND_OK) throw std::runtime_error{PQerrorMessage(db)};
  }
};

struct order : us::entity<Order> {
  using requests = us::list<SetStatus>;
  static constexpr bool public_state = true;

  void on(SetStatus::Reader request) {
    edit().setStatus(request.getStatus());
    auto changed = send<OrderChanged>(us::ref<order_table>{});
    changed.setKey(key());
    changed.setStatus(read().getStatus());
  }
};

us::service shop() {
  return us::service{"shop"}.add<order>("order").add<order_table>("order-table");
}

}  // namespace read_model

int main(int argc, char** argv) {
  return understudy::main(argc, argv, read_model::shop);
}
