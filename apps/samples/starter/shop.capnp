@0xd1c2b3a495867768;    # A unique file id. `capnp id` generates one for each further schema.

struct Ticket {         # The state of one ticket.
  customer @0 :Text;    # The customer who holds or owns the ticket.
  isSold @1 :Bool;
}

struct Customer {       # The state of one customer.
  tickets @0 :List(Text);
}

struct Hold {           # Request to a ticket: reserves the ticket for 30 seconds.
  customer @0 :Text;
}

struct Buy {            # Request to a ticket: buys the ticket that the customer holds.
  customer @0 :Text;
}

struct Release {}       # Timer of a ticket: the reservation has expired.

struct Receipt {        # Message from a ticket to the customer who has bought the ticket.
  ticket @0 :Text;
}
