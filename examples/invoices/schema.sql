-- The tables of the example in docs/guarantees.md.

CREATE TABLE orders (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    customer text NOT NULL,
    quantity integer NOT NULL
);

-- Debezium's columns, which `ottla outbox run` expects by default.
CREATE TABLE outbox (
    id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
    aggregatetype text NOT NULL,
    aggregateid text NOT NULL,
    type text NOT NULL,
    payload jsonb
);

-- The sink relies on this primary key to skip a record that it reads again.
CREATE TABLE invoices (
    order_id bigint PRIMARY KEY,
    customer text NOT NULL,
    cents bigint NOT NULL
);

-- An order and its event commit together, or not at all.
CREATE PROCEDURE place_order(customer text, quantity integer) LANGUAGE sql AS $$
    WITH placed AS (INSERT INTO orders (customer, quantity) VALUES ($1, $2) RETURNING *)
    INSERT INTO outbox (aggregatetype, aggregateid, type, payload)
    SELECT 'order', id::text, 'order.placed', to_jsonb(placed) FROM placed;
$$;
